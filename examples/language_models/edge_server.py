"""The edge worker: serves the OpenAI chat API with a small model, and asks the cloud worker when the model is unsure.

The cloud worker is any server of that API. This one runs its model itself, because it needs the probability of each
token, which `transformers serve` does not return.
"""

from __future__ import annotations

import json
import logging
import threading
import time
import uuid
from dataclasses import dataclass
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

tokenizer = AutoTokenizer.from_pretrained(settings.model_url)
model = AutoModelForCausalLM.from_pretrained(settings.model_url, dtype=torch.float32, device_map="auto")
generating = threading.Lock()
cloud = openai.OpenAI(
    base_url=f"http://{settings.big_model_ip}:{settings.big_model_port}/v1",
    api_key="unused",
    timeout=openai.Timeout(60, connect=2),  # an answer can take long, but a broken link should not
    max_retries=0,
)
counters = InferenceCounters()
app = FastAPI()


class Message(BaseModel):
    role: Literal["system", "user", "assistant"]
    content: str


class Chat(BaseModel):
    """Other fields of a request are ignored: both models always choose the most likely token."""

    messages: list[Message] = Field(min_length=1)
    max_tokens: int = Field(256, gt=0)
    max_completion_tokens: int | None = Field(None, gt=0)
    stream: bool = False


@dataclass(frozen=True)
class Answer:
    model: str
    text: str
    finish_reason: str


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
    return Answer(f"edge:{settings.model_url}", text, finish_reason), confidence


def ask_cloud(messages: list[dict[str, str]], max_tokens: int) -> Answer | None:
    """Return the answer of the large model, or None if the request fails."""
    try:
        name = cloud.models.list().data[0].id  # the server accepts no other name, and a rollout changes it
        completion = cloud.chat.completions.create(model=name, messages=messages, max_tokens=max_tokens, temperature=0)
    except openai.APIError as error:
        logging.warning("the cloud worker did not answer: %s", error)
        return None
    choice = completion.choices[0]
    return Answer(f"cloud:{name}", choice.message.content or "", choice.finish_reason)


@app.post("/v1/chat/completions")
def complete(chat: Chat) -> Response:
    messages = [message.model_dump() for message in chat.messages]
    max_tokens = chat.max_completion_tokens or chat.max_tokens
    own, confidence = ask_small_model(messages, max_tokens)
    is_hard = confidence < THRESHOLD
    answer = ask_cloud(messages, max_tokens) if is_hard else own
    counters.count(hard=is_hard, cloud_unreachable=answer is None)
    return respond(answer or own, stream=chat.stream)


def respond(answer: Answer, *, stream: bool) -> Response:
    """A stream has a single chunk, because only the whole answer shows which model should give it."""
    message = {"role": "assistant", "content": answer.text}
    body = {
        "id": f"chatcmpl-{uuid.uuid4().hex}",
        "object": "chat.completion.chunk" if stream else "chat.completion",
        "created": int(time.time()),
        "model": answer.model,
        "choices": [{"index": 0, "delta" if stream else "message": message, "finish_reason": answer.finish_reason}],
    }
    if stream:
        return Response(f"data: {json.dumps(body)}\n\ndata: [DONE]\n\n", media_type="text/event-stream")
    return JSONResponse(body)


@app.exception_handler(RequestValidationError)
def refuse(request: Request, error: RequestValidationError) -> Response:
    """Clients show the reason only if it has OpenAI's format."""
    message = "; ".join(f"{'.'.join(map(str, each['loc']))}: {each['msg']}" for each in error.errors())
    return JSONResponse({"error": {"type": "invalid_request_error", "message": message}}, 400)


uvicorn.run(app, host="0.0.0.0", port=8080)
