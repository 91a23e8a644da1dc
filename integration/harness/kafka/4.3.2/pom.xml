<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars that a stock Kafka 4.3.2 broker runs with. Not part of the product; ../install copies them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.walbridge.integration</groupId>
  <artifactId>kafka</artifactId>
  <version>4.3.2</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${project.version}</version>
    </dependency>
    <!-- Kafka's distribution adds the logging backend; the artifact alone would log nothing. -->
    <dependency>
      <groupId>org.apache.logging.log4j</groupId>
      <artifactId>log4j-slf4j-impl</artifactId>
      <version>2.25.4</version>
      <scope>runtime</scope>
    </dependency>
  </dependencies>
</project>
