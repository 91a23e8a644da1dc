// Like consume.py, with Confluent's Go client: consume_confluent BROKERS TOPIC
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func main() {
	brokers, topic := os.Args[1], os.Args[2]
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": brokers, "group.id": "confluent-go", "auto.offset.reset": "earliest",
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := consumer.Subscribe(topic, nil); err != nil {
		log.Fatal(err)
	}
	for {
		message, err := consumer.ReadMessage(-1)
		if err != nil {
			log.Print(err)
			continue
		}
		fmt.Println(message.TopicPartition.Partition, int64(message.TopicPartition.Offset))
	}
}
