<?xml version="1.0" encoding="UTF-8"?>
<!-- Adobe's S3Mock, downloaded by ./install. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.walbridge.integration</groupId>
  <artifactId>s3mock</artifactId>
  <version>4.12.4</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>com.adobe.testing</groupId>
      <artifactId>s3mock</artifactId>
      <version>4.12.4</version>
    </dependency>
    <!-- S3Mock's own pom resolves an SLF4J version that is too old for its logging backend. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.17</version>
    </dependency>
  </dependencies>
</project>
