# A stand-in for the Node and Go images, which the machine cannot pull. It compiles nothing: its go
# command copies the release's binary.
ARG VERSION
FROM ostraka:$VERSION-compat
COPY go npm /usr/local/bin/
RUN touch /usr/local/bin/node
ENTRYPOINT []
