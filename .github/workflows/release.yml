# Builds the artifacts of a tag and attaches them to the workflow run. Nothing is published.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash # enables pipefail

env:
  RUSTUP_TOOLCHAIN: "1.100"
  XTASK_STRICT: "1" # incomplete license notices are an error

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - name: Check that all versions match the tag
        run: |
          set -x
          version=${GITHUB_REF_NAME#v}
          grep -Fx "version = \"$version\"" Cargo.toml
          grep -Fx "version = \"$version\"" packaging/pytest/pyproject.toml
          grep -F "<version>$version</version>" packaging/junit/pom.xml
          grep -Fx "version: $version" packaging/helm/ottla/Chart.yaml
          grep -Ex "appVersion: \"?$version\"?" packaging/helm/ottla/Chart.yaml
          grep -Fx "## $version" CHANGELOG.md

  tests:
    needs: version
    uses: ./.github/workflows/tests.yml

  deep:
    needs: version
    uses: ./.github/workflows/deep.yml

  advisories:
    needs: version
    uses: ./.github/workflows/advisories.yml

  packages:
    needs: [tests, deep, advisories]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component llvm-tools
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: XTASK_STRICT=1 cargo xtask release package
      - name: Install the package and run the quick start
        run: |
          sudo apt-get install --yes ./target/package/ottla_*.deb
          sudo systemctl start ottla ottla-sql
          .ci/quick-start
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ runner.arch }}
          path: |
            target/package/*.deb
            target/package/*.tar.gz
          if-no-files-found: error

  image:
    needs: [tests, deep, advisories]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Build the image and run the quick start
        run: |
          image=ottla:${GITHUB_REF_NAME#v}
          docker build --build-arg PROFILE=dist --build-arg "OTTLA_COMMIT=$(git rev-parse HEAD)" --tag "$image" .
          docker run --detach --name ottla --env OTTLA_SQL_LISTENER=127.0.0.1:8088 --volume "$PWD:/src:ro" "$image"
          docker exec ottla /src/.ci/quick-start
          docker exec ottla ls /etc/ssl/certs/ca-certificates.crt /usr/share/doc/ottla/ottla-notices{.txt,-rust.html}
          docker save "$image" | gzip > ottla-image.tar.gz
      - uses: actions/upload-artifact@v6
        with:
          name: image-${{ runner.arch }}
          path: ottla-image.tar.gz
          if-no-files-found: error

  macos:
    needs: [tests, deep, advisories]
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked --profile dist --path crates/server --root target/installed
      - name: Run the quick start
        run: |
          export PATH="$PWD/target/installed/bin:$PATH"
          ottla server &
          .ci/quick-start
          kill $!
          wait $!
      - run: cargo xtask release notices target/installed/licenses
      - run: tar -czf "ottla-${GITHUB_REF_NAME#v}-macos-aarch64.tar.gz" LICENSE -C target/installed bin licenses
      - uses: actions/upload-artifact@v6
        with:
          name: macos
          path: ottla-*.tar.gz
          if-no-files-found: error

  chart-and-fixtures:
    needs: [tests, deep, advisories]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: helm lint --strict packaging/helm/ottla --set image.repository=ottla,networkPolicy.clients=any
      - run: helm package packaging/helm/ottla --destination artifacts
      - run: python3 -m pip wheel --no-deps --wheel-dir artifacts ./packaging/pytest
      - run: mvn --batch-mode --file packaging/junit -DskipTests package && cp packaging/junit/target/*.jar artifacts
      - uses: actions/upload-artifact@v6
        with:
          name: chart-and-fixtures
          path: artifacts
          if-no-files-found: error
