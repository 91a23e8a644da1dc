"""Reads a topic from its start, and prints the partition and offset of each record: consume.py BROKERS TOPIC"""
import sys

from confluent_kafka import Consumer, TopicPartition

brokers, topic = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": "librdkafka", "enable.auto.commit": False})
partitions = consumer.list_topics(topic, timeout=30).topics[topic].partitions
consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
while True:
    for message in consumer.consume(1000, timeout=0.1):
        if message.error() is None:
            print(message.partition(), message.offset(), flush=True)
