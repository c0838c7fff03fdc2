<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>logloom</groupId>
  <artifactId>kafka-server-2.8</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- The oldest source that `logloom import` supports. It brings its ZooKeeper. -->
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>2.8.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.30</version></dependency>
  </dependencies>
</project>
