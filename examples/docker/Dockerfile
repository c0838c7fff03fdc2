# A broker image for any uid and a read-only root. Build it from the root of the repository:
#   docker build -f examples/docker/Dockerfile -t logloom .
FROM node:26.15-slim AS build
WORKDIR /src
COPY . .
RUN npm ci --ignore-scripts && mkdir /packed && npm pack --pack-destination /packed && tar -xzf /packed/*.tgz
# Install the runtime dependencies at their locked versions.
RUN cp package-lock.json package/ && cd package && npm ci --omit=dev --ignore-scripts
# DuckDB is only needed for SQL: --build-arg SQL=true
ARG SQL=false
RUN if [ "$SQL" = true ]; then cp -R node_modules/@duckdb package/node_modules/; fi

FROM node:26.15-slim
COPY --from=build /src/package /opt/logloom
# The volume is writable by group 0, which containers assign to a uid without a passwd entry.
RUN ln -s /opt/logloom/broker/cli/logloom.cjs /usr/local/bin/logloom && install -d -g 0 -m 2770 /data
ENV LOGLOOM_DATA=/data LOGLOOM_HOST=0.0.0.0
USER 10001:0
VOLUME /data
EXPOSE 5640
HEALTHCHECK --start-period=60s CMD logloom health --serving --url "${LOGLOOM_URL:-ws://127.0.0.1:${LOGLOOM_PORT:-5640}}"
ENTRYPOINT ["logloom"]
CMD ["start"]
