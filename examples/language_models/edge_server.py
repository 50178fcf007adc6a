"""The edge worker: serves the OpenAI chat API with a small model, and asks the cloud worker when the model is unsure.

The cloud worker is any server of that API. This one runs its model itself, because it needs the probability of each
token, which `transformers serve` does not return.
"""

import json
import logging
import threading
import time
import uuid
from typing import Literal

import openai
import torch
import uvicorn
from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field
from sedna_worker import InferenceCounters, settings
from transformers import AutoModelForCausalLM, AutoTokenizer

THRESHOLD = float(settings.hem_parameters["threshold"])
DTYPE = settings.get("DTYPE", "float32")
STARTED = int(time.time())

tokenizer = AutoTokenizer.from_pretrained(settings.model_url)
model = AutoModelForCausalLM.from_pretrained(settings.model_url, dtype=DTYPE, device_map="auto")
generating = threading.Lock()
cloud = openai.OpenAI(
    base_url=f"http://{settings.big_model_ip}:{settings.big_model_port}/v1",
    api_key="unused",
    timeout=openai.Timeout(60, connect=2),  # an answer can take long, but a broken link should not
    max_retries=0,
)
counters = InferenceCounters()
app = FastAPI()


class TextPart(BaseModel):
    type: Literal["text"]
    text: str


class Message(BaseModel):
    role: Literal["system", "developer", "user", "assistant"]
    content: str | list[TextPart]

    def plain(self) -> dict[str, str]:
        """Return the message as chat templates expect it: with one text, and with the older name of the role."""
        text = self.content if isinstance(self.content, str) else "\n".join(part.text for part in self.content)
        text = text.encode(errors="replace").decode()  # JSON can hold half of a character, which the tokenizer rejects
        return {"role": "system" if self.role == "developer" else self.role, "content": text}


class Chat(BaseModel):
    """Other fields of a request are ignored: both models always choose the most likely token."""

    messages: list[Message] = Field(min_length=1)
    max_tokens: int | None = Field(None, gt=0)
    max_completion_tokens: int | None = Field(None, gt=0)
    stream: bool | None = None


class Answer(BaseModel):
    """The numbers of tokens are those of the model that has answered."""

    model: str
    text: str
    finish_reason: str
    prompt_tokens: int
    completion_tokens: int


def ask_small_model(messages: list[dict[str, str]], max_tokens: int) -> tuple[Answer, float]:
    """Return the answer and the confidence in it: the geometric mean of the probabilities of its tokens."""
    with generating:
        prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, return_tensors="pt")
        output = model.generate(
            **prompt.to(model.device),
            max_new_tokens=max_tokens,
            do_sample=False,
            output_logits=True,
            return_dict_in_generate=True,
        )
        tokens = output.sequences[0, -len(output.logits) :]
        text = tokenizer.decode(tokens, skip_special_tokens=True)
    confidence = torch.cat(output.logits).log_softmax(-1).amax(-1).mean().exp().item()
    finish_reason = "stop" if tokens[-1] == tokenizer.eos_token_id else "length"
    counts = {"prompt_tokens": prompt["input_ids"].shape[1], "completion_tokens": len(tokens)}
    return Answer(model=f"edge:{settings.model_url}", text=text, finish_reason=finish_reason, **counts), confidence


def ask_cloud(messages: list[dict[str, str]], max_tokens: int) -> Answer | None:
    """Return the answer of the large model, or None if the request fails or its reply is unusable."""
    try:
        name = cloud.models.list().data[0].id  # the server accepts no other name, and a rollout changes it
        completion = cloud.chat.completions.create(model=name, messages=messages, max_tokens=max_tokens, temperature=0)
        choice, usage = completion.choices[0], completion.usage
        answer = Answer(
            model=f"cloud:{name}",
            text=choice.message.content,
            finish_reason=choice.finish_reason or "stop",
            prompt_tokens=usage.prompt_tokens if usage else 0,
            completion_tokens=usage.completion_tokens if usage else 0,
        )
    except Exception as error:  # noqa: BLE001 - the client does not validate replies, which may be a proxy's HTML page
        logging.warning("the cloud worker gave no usable answer: %.200r", error)
        return None
    return answer if answer.text.strip() else None


@app.get("/v1/models")
def list_models() -> Response:
    """Clients ask for this list first. A request may name any model, because the edge chooses who answers."""
    return JSONResponse({"object": "list", "data": [describe_model(settings.service_name)]})


@app.get("/v1/models/{name}")
def describe_model(name: str) -> dict[str, object]:
    return {"id": name, "object": "model", "created": STARTED, "owned_by": settings.namespace}


@app.post("/v1/chat/completions")
def complete(chat: Chat) -> Response:
    messages = [message.plain() for message in chat.messages]
    max_tokens = chat.max_completion_tokens or chat.max_tokens or 256
    own, confidence = ask_small_model(messages, max_tokens)
    is_hard = confidence < THRESHOLD
    answer = ask_cloud(messages, max_tokens) if is_hard else own
    counters.count(hard=is_hard, cloud_unreachable=answer is None)
    return respond(answer or own, stream=bool(chat.stream))


def respond(answer: Answer, *, stream: bool) -> Response:
    """A stream has a single chunk, because only the whole answer shows which model should give it."""
    message = {"role": "assistant", "content": answer.text}
    body = {
        "id": f"chatcmpl-{uuid.uuid4().hex}",
        "object": "chat.completion.chunk" if stream else "chat.completion",
        "created": int(time.time()),
        "model": answer.model,
        "choices": [{"index": 0, "delta" if stream else "message": message, "finish_reason": answer.finish_reason}],
        "usage": {
            "prompt_tokens": answer.prompt_tokens,
            "completion_tokens": answer.completion_tokens,
            "total_tokens": answer.prompt_tokens + answer.completion_tokens,
        },
    }
    if stream:
        return Response(f"data: {json.dumps(body)}\n\ndata: [DONE]\n\n", media_type="text/event-stream")
    return JSONResponse(body)


@app.exception_handler(RequestValidationError)
def reject(request: Request, error: RequestValidationError) -> Response:
    """Clients show the reason only if it has OpenAI's format."""
    message = "; ".join(f"{'.'.join(map(str, each['loc']))}: {each['msg']}" for each in error.errors())
    return JSONResponse({"error": {"type": "invalid_request_error", "message": message}}, 400)


if __name__ == "__main__":
    uvicorn.run(app, host="0.0.0.0", port=8080)
