<?xml version="1.0" encoding="UTF-8"?>
<!-- The plugins that Strimzi's image adds to Kafka, for the Java nodes of tests/java/launcher. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kraftd</groupId>
  <artifactId>strimzi-jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>io.strimzi</groupId>
      <artifactId>kafka-kubernetes-config-provider</artifactId>
      <version>1.2.2</version>
    </dependency>
    <dependency>
      <groupId>io.strimzi</groupId>
      <artifactId>kafka-oauth-server</artifactId>
      <version>0.17.1</version>
    </dependency>
  </dependencies>
</project>
