# Build from the root of the repository, with BuildKit or buildah:
#
#   docker build -f deploy/Dockerfile --build-arg VERSION=$(sh deploy/packaging/version.sh) -t fingerpost .

FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS TARGETARCH VERSION
RUN CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -buildvcs=false \
      -ldflags "-s -w -X github.com/fingerpost/fingerpost/internal/base/version.stampedVersion=$VERSION" \
      -o /image/usr/bin/ ./cmd/router ./cmd/routectl
RUN sh deploy/packaging/copyright.sh >copyright
RUN mv /image/usr/bin/router /image/usr/bin/fingerpost-router \
 && install -D -m 0644 -t /image/etc/fingerpost deploy/docker/router.yaml deploy/docker/trial.yaml \
 && install -D -m 0644 copyright /image/usr/share/doc/fingerpost/copyright \
 && install -D -m 0644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
 && install -d -m 1777 /image/tmp \
 && install -d -m 0700 -o 65532 -g 65532 /image/var/lib/fingerpost

FROM scratch
COPY --from=build /image/ /
# A configuration without "state", or arguments without a configuration, keep the state in the volume too.
ENV PATH=/usr/bin STATE_DIRECTORY=/var/lib/fingerpost
USER 65532:65532
VOLUME /var/lib/fingerpost
EXPOSE 5672 8080
ENTRYPOINT ["/usr/bin/fingerpost-router"]
CMD ["--config", "/etc/fingerpost/router.yaml"]
