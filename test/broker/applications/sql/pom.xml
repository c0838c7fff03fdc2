<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>logloom</groupId>
  <artifactId>sql-tools</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><version>42.7.7</version></dependency>
    <dependency><groupId>io.trino.tpch</groupId><artifactId>tpch</artifactId><version>1.2</version></dependency>
  </dependencies>
</project>
