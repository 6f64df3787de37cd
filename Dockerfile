# Builds the container images from source, for the architecture of the Docker engine:
#
#   docker build -t ostraka .                           # only the binary, as user 10001
#   docker build -t ostraka:compat --target compat .    # a replacement for MinIO's image
#
# deploy/image-layers defines the files of both images, here and in `make release`. This file avoids
# BuildKit's extensions, so that the classic builder, Podman and Buildah can build it too.

# The console is already built, but the images include the license texts of its npm packages.
FROM docker.io/library/node:26-trixie-slim AS console
WORKDIR /web
COPY console/web/package.json console/web/package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund

FROM docker.io/library/golang:1.27-trixie AS build
COPY --from=console /usr/local/bin/node /usr/local/bin/node
COPY --from=console /web/node_modules /src/console/web/node_modules
WORKDIR /src
COPY . .
# The tag or commit that `ostraka version` reports.
ARG VERSION=unknown
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -buildid= -X main.version=$VERSION" -o /out/ostraka ./cmd/ostraka
RUN mkdir /out/licenses && cp LICENSE /out/licenses/ && deploy/licenses >/out/licenses/THIRD-PARTY-LICENSES.txt
RUN deploy/image-layers "$(go env GOARCH)" /out/ostraka /out/licenses /layers

FROM scratch AS compat
COPY --from=build /layers/debian /
COPY --from=build /layers/program /
LABEL org.opencontainers.image.title=Ostraka
ENV OSTRAKA_ADDRESS=:9000
ENV XDG_STATE_HOME=/state
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
EXPOSE 9000/tcp 9001/tcp
USER 0:0
WORKDIR /
# Compose keeps the anonymous volume of MinIO's container only if the new image declares it too.
VOLUME ["/data", "/state"]
ENTRYPOINT ["/usr/bin/minio"]
CMD ["server", "/data"]

# The last stage is the default target.
FROM scratch AS minimal
COPY --from=build /layers/system /
COPY --from=build --chown=10001:10001 /layers/data /
COPY --from=build /layers/program /
LABEL org.opencontainers.image.title=Ostraka
LABEL org.opencontainers.image.licenses=Apache-2.0
ENV OSTRAKA_ADDRESS=:9000
ENV XDG_STATE_HOME=/state
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
EXPOSE 9000/tcp 9001/tcp
USER 10001:10001
WORKDIR /data
# The markers that detect unmounted disks must outlast the container.
VOLUME ["/state"]
ENTRYPOINT ["/ostraka"]
CMD ["server", "/data/d1", "/data/d2", "/data/d3", "/data/d4"]
