"""A Celery application with its default options. As a program, it adds jobs and waits for their results."""

import os

from celery import Celery

from rounds import note_run, run_in_rounds

app = Celery("celery_jobs", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task(name="echo")
def echo(name):
    note_run(name)
    return name


def one_round(n):
    names = [f"{n}.{i}" for i in range(12)]
    results = [echo.apply_async([name], countdown=0.1 if i == 0 else None) for i, name in enumerate(names)]
    print("".join(f"added {name}\n" for name in names), end="")
    assert [result.get() for result in results] == names


if __name__ == "__main__":
    run_in_rounds("Celery", one_round)
