// Like consume.py, with Confluent's JavaScript client: consume_confluent.js BROKERS TOPIC
const { Kafka } = require("@confluentinc/kafka-javascript").KafkaJS;

const [brokers, topic] = process.argv.slice(2);
console.info = console.error; // The library's logger also writes to stdout.

async function main() {
  const consumer = new Kafka().consumer({ "bootstrap.servers": brokers, "group.id": "confluent-js", "auto.offset.reset": "earliest" });
  await consumer.connect();
  await consumer.subscribe({ topic });
  await consumer.run({ eachMessage: async ({ partition, message }) => console.log(`${partition} ${message.offset}`) });
}

main();
