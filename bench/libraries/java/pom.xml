<?xml version="1.0" encoding="UTF-8"?>
<!-- Fetches Redisson, and inherits the linters. ../languages.ts compiles the program, for any version of the client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>lockmgr</groupId>
    <artifactId>lockmgr-parent</artifactId>
    <version>[0,1000)</version>
    <relativePath>../../../clients/java</relativePath>
  </parent>
  <artifactId>lockmgr-bench</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>org.redisson</groupId>
      <artifactId>redisson</artifactId>
      <version>4.8.0</version>
    </dependency>
  </dependencies>

  <build>
    <sourceDirectory>.</sourceDirectory>
  </build>
</project>
