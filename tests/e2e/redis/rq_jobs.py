"""Jobs of RQ with its default options. As a program, it adds jobs and waits for their results."""

import os
import time

from redis import Redis
from rq import Queue, Worker

from rounds import note_run, run_in_rounds

queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))


def echo(name):
    note_run(name)
    return name


def one_round(n):
    names = [f"{n}.{i}" for i in range(4)]
    jobs = [queue.enqueue("rq_jobs.echo", name) for name in names[1:]]
    jobs.insert(0, queue.enqueue("rq_jobs.echo", names[0], depends_on=jobs[-1]))
    print("".join(f"added {name}\n" for name in names), end="")
    while any(job.get_status() not in ("finished", "failed") for job in jobs):
        time.sleep(0.02)
    assert [job.result for job in jobs] == names


def check(_rounds):
    assert (queue.count, queue.failed_job_registry.count, Worker.count(queue=queue)) == (0, 0, 2)


if __name__ == "__main__":
    run_in_rounds("RQ", one_round, check)
