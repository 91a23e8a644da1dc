<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars that a stock Kafka 3.9.2 broker runs with. Not part of the product; ../install copies them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.walbridge.integration</groupId>
  <artifactId>kafka</artifactId>
  <version>3.9.2</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${project.version}</version>
    </dependency>
    <!-- Kafka's distribution adds the logging backend; the artifact alone would log nothing. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-reload4j</artifactId>
      <version>1.7.36</version>
      <scope>runtime</scope>
    </dependency>
  </dependencies>
</project>
