# One node of lockmgr. All stages use the official image of a long-term support version of Node. To use another image
# with node, npm and a shell, set --build-arg NODE_IMAGE=… (runtime) and --build-arg BUILD_IMAGE=… (build).
# VERSION and REVISION set labels. With --build-arg REVISION=$(git rev-parse HEAD), the node also reports its commit.
# The image adds about 81 MB to its base image.

ARG NODE_IMAGE=node:26-bookworm-slim
ARG BUILD_IMAGE=${NODE_IMAGE}

# Compiles the sources. The dependencies are in their own layer, so a changed source does not reinstall them.
FROM ${BUILD_IMAGE} AS compiled
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --no-audit --no-fund
COPY tsconfig.json tsconfig.base.json ./
COPY scripts/bundle-console.ts scripts/bundle-server.ts scripts/bundle-client.ts scripts/bundle-cli.ts ./scripts/
COPY scripts/record-commit.ts ./scripts/
COPY src ./src
ARG REVISION=unknown
RUN node_modules/.bin/tsc -b \
 && node scripts/bundle-console.ts \
 && node scripts/bundle-server.ts \
 && node scripts/bundle-client.ts \
 && node scripts/bundle-cli.ts \
 && node scripts/record-commit.ts "${REVISION}" \
 && rm -r dist/src/console \
 && find dist -name '*.d.ts' -o -name '.tsbuildinfo*' | xargs rm -f \
 && mkdir -p -m 700 /volume/data

# Installs the runtime dependencies. Nearly half of OpenTelemetry's packages are source maps and types.
FROM ${BUILD_IMAGE} AS dependencies
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --omit=dev --no-audit --no-fund \
 && find node_modules/@opentelemetry -name '*.map' -o -name '*.d.ts' | xargs rm -f

FROM ${NODE_IMAGE}
ARG VERSION=0.14.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="lockmgr" \
      org.opencontainers.image.description="A distributed lock service: named locks, leases and fencing tokens that only ever grow." \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.base.name="docker.io/library/node:26-bookworm-slim"

# A published port does not reach the loopback address of a container. So a node without ACCESS_FILE exits with the
# remedy instead of listening there, unless the user sets OPEN_ACCESS=true.
ENV NODE_ENV=production \
    DATA_DIR=/data \
    LOOPBACK_FALLBACK=false
WORKDIR /app
COPY package.json LICENSE ./
COPY proto ./proto
COPY deploy/docker/health-check.mjs ./
COPY --from=dependencies /app/node_modules ./node_modules
COPY --from=compiled /app/dist ./dist
# The only directory that a node writes to. It must outlive the container. COPY keeps the mode of a directory only if it
# is inside of the source.
COPY --from=compiled --chown=1000:1000 /volume /
VOLUME /data

# The user `node` of the official image, by id, so that Kubernetes can verify that it is not root.
USER 1000:1000
# 9090: gRPC API. 9091: traffic between nodes. 8080: HTTP API, web console, health checks and metrics.
EXPOSE 9090 9091 8080
STOPSIGNAL SIGTERM
# Checks that the node is running, not that it has a quorum: some schedulers replace unhealthy containers, which would
# not restore a quorum.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=6 CMD ["node", "/app/health-check.mjs", "/healthz"]
ENTRYPOINT ["node", "--enable-source-maps", "/app/dist/src/main.js"]
