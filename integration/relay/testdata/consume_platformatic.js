// Like consume.py, with @platformatic/kafka: consume_platformatic.js BROKERS TOPIC
const { setTimeout } = require("node:timers/promises");
const { pathToFileURL } = require("node:url");

const [brokers, topic] = process.argv.slice(2);

async function main() {
  // It is an ES module, which NODE_PATH does not apply to.
  const { Consumer } = await import(pathToFileURL(`${process.env.NODE_PATH}/@platformatic/kafka/dist/index.js`));
  const consumer = new Consumer({ clientId: "platformatic", groupId: "platformatic", bootstrapBrokers: brokers.split(",") });
  // An error ends the stream, also on stock Kafka, and the application has to open another one.
  for (;;) {
    try {
      const stream = await consumer.consume({ topics: [topic], mode: "committed", fallbackMode: "earliest" });
      for await (const message of stream) {
        console.log(`${message.partition} ${message.offset}`);
      }
    } catch (error) {
      console.error(error);
      await setTimeout(1000);
    }
  }
}

main();
