// Like consume.py, with KafkaJS: consume_kafkajs.js BROKERS TOPIC [RACK]
const { Kafka } = require("kafkajs");

const [brokers, topic, rackId] = process.argv.slice(2);
const logCreator = () => ({ log }) => console.error(JSON.stringify(log)); // The default also writes to stdout.

async function main() {
  const kafka = new Kafka({ brokers: brokers.split(","), logCreator });
  const consumer = kafka.consumer({ groupId: `kafkajs-${process.pid}`, rackId });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ partition, message }) => console.log(`${partition} ${message.offset}`) });
}

main();
