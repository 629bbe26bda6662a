<?xml version="1.0" encoding="UTF-8"?>
<!-- The brokers that Broker.java runs. Maven only downloads: see "embedded-brokers" in the Makefile. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fingerpost</groupId>
    <artifactId>testdata</artifactId>
    <version>0</version>
  </parent>
  <artifactId>brokers</artifactId>
  <packaging>pom</packaging>

  <properties>
    <classic.version>6.4.1</classic.version>
    <broker-j.version>10.1.0</broker-j.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-broker</artifactId>
      <version>${classic.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-amqp</artifactId>
      <version>${classic.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-broker-core</artifactId>
      <version>${broker-j.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-broker-plugins-amqp-1-0-protocol</artifactId>
      <version>${broker-j.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-broker-plugins-memory-store</artifactId>
      <version>${broker-j.version}</version>
    </dependency>
  </dependencies>
</project>
