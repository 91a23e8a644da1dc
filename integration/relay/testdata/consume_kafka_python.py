"""Like consume.py, with kafka-python: consume_kafka_python.py BROKERS TOPIC [RACK]"""
import sys

from kafka import KafkaConsumer

brokers, topic, *rack = sys.argv[1:]
settings = {"client_rack": rack[0]} if rack else {}
for message in KafkaConsumer(topic, bootstrap_servers=brokers.split(","), auto_offset_reset="earliest", **settings):
    print(message.partition, message.offset, flush=True)
