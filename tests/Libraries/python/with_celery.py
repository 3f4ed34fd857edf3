import os

import celery

from scenario import PATIENCE, check, nodes, ports, run, until, workers

# These variables would replace the address below with that of a real broker.
for variable in [name for name in os.environ if name.startswith("CELERY_")]:
    del os.environ[variable]
url = f"redis://127.0.0.1:{ports[0]}/0"
app = celery.Celery("tasks", broker=url, backend=url)
app.conf.task_acks_late = True


@app.task
def add(a, b):
    nodes[0].incr("progress")
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def succeed_at_third_attempt(task):
    if task.request.retries < 2:
        raise task.retry(countdown=0.1)
    return task.request.retries


def work():
    app.worker_main(["--quiet", "worker", "--concurrency=2", "--loglevel=WARNING", f"--hostname={os.getpid()}@localhost"])


def await_workers(count):
    until("the workers answer", lambda: len(app.control.ping()) == count)


def life():
    print("Celery", celery.__version__)
    with workers(ports):
        await_workers(len(ports))
        check(celery.group(add.s(i, 0) for i in range(100))().get(PATIENCE), list(range(100)))
        check((add.s(1, 2) | add.s(3))().get(PATIENCE), 6)
        check(celery.chord(add.s(i, 0) for i in range(10))(total.s()).get(PATIENCE), 45)
        check(add.apply_async((1, 1), countdown=1, priority=5).get(PATIENCE), 2)
        check(succeed_at_third_attempt.delay().get(PATIENCE), 2)
        check(type(add.delay(1, "a").get(PATIENCE, propagate=False)), TypeError)
        until("all tasks are acknowledged", lambda: nodes[0].hlen("unacked") == 0)
        add.apply_async((1, 1), countdown=600)
        until("a worker reserves the task", lambda: nodes[0].hlen("unacked") == 1)
    # A worker that stops gives its reserved tasks back.
    check([app.control.purge(), nodes[0].exists("unacked", "unacked_mutex")], [1, 0])


def backlog():
    for i in range(20_000):
        add.apply_async((i, 0), ignore_result=True)
    with workers(ports[:1]):
        until("the worker takes tasks", lambda: nodes[0].llen("celery") < 19_500)
    check([app.control.purge() > 0, nodes[0].exists("celery", "unacked")], [True, 0])


def failover():
    """The workers use the node that is never killed: Celery takes a task with BRPOP, and loses it if the connection loses the reply."""
    completed = 0
    with workers([ports[0]] * 2):
        await_workers(2)
        before = int(nodes[0].get("progress") or 0)
        while not nodes[0].exists("stop"):
            results = [add.delay(i, 0) for i in range(20)]
            check([result.get(PATIENCE) for result in results], list(range(20)))
            completed += len(results)
    check([int(nodes[0].get("progress")) - before, nodes[0].exists("celery", "unacked")], [completed, 0])
    print(completed, "tasks ran once each")


run(work, life, backlog, failover)
