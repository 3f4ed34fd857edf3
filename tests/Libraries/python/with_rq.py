from datetime import timedelta

import rq

from scenario import check, nodes, ports, run, until, workers

queue = rq.Queue("sums", connection=nodes[0])


def work():
    rq.Worker([queue], connection=nodes[0]).work(with_scheduler=True, logging_level="CRITICAL")


def life():
    print("RQ", rq.VERSION)
    with workers(ports):
        until("the workers sign on", lambda: rq.Worker.count(queue=queue) == len(ports))
        jobs = [queue.enqueue("operator.add", i, 0) for i in range(20)]
        jobs.append(queue.enqueue_in(timedelta(seconds=1), "operator.add", 20, 0))
        jobs.append(queue.enqueue("operator.add", 21, 0, depends_on=jobs[-1]))
        failing = queue.enqueue("operator.truediv", 1, 0, retry=rq.Retry(max=1))
        until("all jobs end", lambda: all(job.is_finished for job in jobs) and failing.is_failed)
        check([job.return_value() for job in jobs], list(range(22)))
    check(rq.Worker.count(queue=queue), 0)
    queue.failed_job_registry.requeue(failing.id)
    check([queue.empty(), nodes[1].exists(failing.key)], [1, 0])
    queue.delete()


def backlog():
    """One script removes all jobs, one at a time."""
    full = rq.Queue("backlog", connection=nodes[0])
    jobs = [job for _ in range(10) for job in full.enqueue_many([rq.Queue.prepare_data("operator.add", (i, 0)) for i in range(2000)])]
    check([full.empty(), full.count, nodes[1].exists(*(job.key for job in jobs))], [20_000, 0, 0])


run(work, life, backlog)
