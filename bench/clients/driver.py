"""Runs workloads with librdkafka. See subprocess.go for the protocol."""

import os
import sys
import time
from statistics import median_high

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

config = {"bootstrap.servers": sys.argv[1]}
value = os.urandom(int(sys.argv[2]))
producer = Producer(config)
consumer = Consumer({**config, "group.id": "librdkafka"})
transactional = Producer({**config, "transactional.id": "librdkafka"})
transactional.init_transactions()


def paced(count, rate):
    start = time.monotonic()
    for i in range(count):
        time.sleep(max(0, start + i / rate - time.monotonic()))
        yield i


def millis(call):
    start = time.monotonic()
    call()
    return (time.monotonic() - start) * 1000


def check(error, _message):
    if error:
        raise KafkaException(error)


def throughput(topic, _partitions, count, _rate):
    start = time.monotonic()
    sent = 0
    while sent < count:
        try:
            producer.produce(topic, value, on_delivery=check)
            sent += 1
        except BufferError:  # Backpressure: the local queue is full.
            producer.poll(1)
    producer.flush()
    return count * len(value) / 1e6 / (time.monotonic() - start)


def produce(topic, _partitions, count, rate):
    latencies = []

    def delivered(error, message):
        check(error, message)
        latencies.append(message.latency() * 1000)

    start = time.monotonic()
    for i in range(count):
        # Poll instead of sleeping, because latency() includes the time until the callback runs.
        while (remaining := start + i / rate - time.monotonic()) > 0:
            producer.poll(max(remaining, 0.001))
        producer.produce(topic, value, str(i), on_delivery=delivered)
    producer.flush()
    return median_high(latencies)


def commit_offsets(topic, partitions, count, rate):
    offsets = [TopicPartition(topic, p, 1) for p in range(partitions)]
    latencies = [millis(lambda: consumer.commit(offsets=offsets, asynchronous=False)) for _ in paced(count, rate)]
    return median_high(latencies)


def commit_transactions(topic, partitions, count, rate):
    latencies = []
    for _ in paced(count, rate):
        transactional.begin_transaction()
        for p in range(partitions):
            transactional.produce(topic, value, partition=p, on_delivery=check)
        transactional.flush()
        latencies.append(millis(transactional.commit_transaction))
    return median_high(latencies)


WORKLOADS = {
    "throughput": throughput,
    "produce": produce,
    "offset-commit": commit_offsets,
    "transaction-commit": commit_transactions,
}

for line in sys.stdin:
    kind, name, *numbers = line.split()
    print(WORKLOADS[kind](name, *map(int, numbers)), flush=True)
