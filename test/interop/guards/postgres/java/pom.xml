<?xml version="1.0" encoding="UTF-8"?>
<!-- Inherits the linters for the programs in this folder. ../languages.ts compiles them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>lockmgr</groupId>
    <artifactId>lockmgr-parent</artifactId>
    <version>[0,1000)</version>
    <relativePath>../../../../../clients/java</relativePath>
  </parent>
  <artifactId>lockmgr-guard-tests</artifactId>
  <version>0</version>

  <profiles>
    <profile>
      <id>lint</id>
      <build>
        <plugins>
          <plugin>
            <groupId>com.diffplug.spotless</groupId>
            <artifactId>spotless-maven-plugin</artifactId>
            <configuration>
              <java>
                <includes>*.java</includes>
              </java>
            </configuration>
          </plugin>
          <plugin>
            <artifactId>maven-checkstyle-plugin</artifactId>
            <configuration>
              <configLocation>../../../../../clients/java/checkstyle.xml</configLocation>
              <sourceDirectories>
                <sourceDirectory>.</sourceDirectory>
              </sourceDirectories>
            </configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
