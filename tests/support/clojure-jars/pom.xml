<?xml version="1.0" encoding="UTF-8"?>
<!-- Clojure, whose reader parses history.edn in tests/faults/edn.rs. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kraftd</groupId>
  <artifactId>clojure-jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.clojure</groupId>
      <artifactId>clojure</artifactId>
      <version>1.12.3</version>
    </dependency>
  </dependencies>
</project>
