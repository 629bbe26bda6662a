<?xml version="1.0" encoding="UTF-8"?>
<!-- The broker that OidcArtemis.java runs. Maven only downloads: see "embedded-brokers" in the Makefile. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fingerpost</groupId>
    <artifactId>testdata</artifactId>
    <version>0</version>
  </parent>
  <artifactId>artemis</artifactId>
  <packaging>pom</packaging>

  <properties>
    <!-- OIDCLoginModule needs 2.54 or later. -->
    <artemis.version>2.58.0</artemis.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.artemis</groupId>
      <artifactId>artemis-jakarta-server</artifactId>
      <version>${artemis.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.artemis</groupId>
      <artifactId>artemis-amqp-protocol</artifactId>
      <version>${artemis.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
</project>
