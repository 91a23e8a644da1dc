<?xml version="1.0" encoding="UTF-8"?>
<!-- Strimzi's API model and CRD generator, used by ./strimzi. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.walbridge.tools</groupId>
  <artifactId>strimzi</artifactId>
  <version>1.2.0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>io.strimzi</groupId>
      <artifactId>api</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.strimzi</groupId>
      <artifactId>crd-generator</artifactId>
      <version>${project.version}</version>
    </dependency>
  </dependencies>
</project>
