name: Java
description: Installs the JDK and the Maven that the Java client requires.

runs:
  using: composite
  steps:
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
        cache: maven
    # The runner's own Maven may be too old for the build, but it can download a newer one.
    - run: |
        mvn --batch-mode --quiet dependency:unpack -DoutputDirectory=. \
          -Dartifact="org.apache.maven:apache-maven:$MAVEN:tar.gz:bin"
        echo "$PWD/apache-maven-$MAVEN/bin" >> "$GITHUB_PATH"
      env:
        MAVEN: 3.10.3
      working-directory: ${{ runner.temp }}
      shell: bash
