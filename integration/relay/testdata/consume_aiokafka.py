"""Like consume.py, with aiokafka: consume_aiokafka.py BROKERS TOPIC [RACK]"""
import asyncio
import sys

from aiokafka import AIOKafkaConsumer


async def main():
    brokers, topic, *rack = sys.argv[1:]
    settings = {"client_rack": rack[0]} if rack else {}
    async with AIOKafkaConsumer(topic, bootstrap_servers=brokers, auto_offset_reset="earliest", **settings) as consumer:
        async for message in consumer:
            print(message.partition, message.offset, flush=True)


asyncio.run(main())
