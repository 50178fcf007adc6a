"""A `CliRunner` whose results have `stdout`, `stderr` and `output` in every supported release of click."""

import inspect

from click import testing


class _Result(testing.Result):
    @property
    def output(self) -> str:
        return self.stdout + self.stderr


class _OldRunner(testing.CliRunner):
    """Before click 8.2, a result has either separate streams or the mixed output."""

    def invoke(self, *arguments, **options) -> testing.Result:
        self.mix_stderr = False
        result = super().invoke(*arguments, **options)
        result.__class__ = _Result
        return result


CliRunner = _OldRunner if "mix_stderr" in inspect.signature(testing.CliRunner).parameters else testing.CliRunner
