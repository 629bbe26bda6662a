<?xml version="1.0" encoding="UTF-8"?>
<!-- Spring AMQP and RabbitMQ's Java client, for "make interop". Maven only downloads: see "rabbitmq-java" in the Makefile. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fingerpost</groupId>
    <artifactId>testdata</artifactId>
    <version>0</version>
  </parent>
  <artifactId>rabbitmq-java</artifactId>
  <packaging>pom</packaging>

  <dependencies>
    <dependency>
      <groupId>com.rabbitmq.client</groupId>
      <artifactId>amqp-client</artifactId>
      <version>1.7.0</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.amqp</groupId>
      <artifactId>spring-rabbitmq-client</artifactId>
      <version>4.2.1</version>
    </dependency>
  </dependencies>
</project>
