<?xml version="1.0" encoding="UTF-8"?>
<!-- Vert.x's AMQP client, for "make interop". Maven only downloads: see "vertx" in the Makefile. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fingerpost</groupId>
    <artifactId>testdata</artifactId>
    <version>0</version>
  </parent>
  <artifactId>vertx</artifactId>
  <packaging>pom</packaging>

  <dependencies>
    <dependency>
      <groupId>io.vertx</groupId>
      <artifactId>vertx-amqp-client</artifactId>
      <version>5.2.5</version>
    </dependency>
  </dependencies>
</project>
