"""Produces with default settings, except for the given ones: produce.py BROKERS TOPIC [KEY=VALUE...].

See load.SteadyConfig.Program for the protocol.
"""
import sys
from functools import partial
from threading import Thread

from confluent_kafka import Producer


def report(record_id, error, message):
    print(record_id, error or message.offset(), flush=True)


def poll():
    while True:
        producer.poll(1)


brokers, topic, *settings = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers} | dict(each.split("=", 1) for each in settings))
Thread(target=poll, daemon=True).start()
for line in sys.stdin:
    record_id, partition, value = line.split()
    producer.produce(topic, bytes.fromhex(value), partition=int(partition), on_delivery=partial(report, record_id))
