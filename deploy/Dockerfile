# From the root of the repository: docker build -f deploy/Dockerfile -t raftkv .
# With --build-arg, the base images can be those of a mirror.
ARG SDK_IMAGE=mcr.microsoft.com/dotnet/sdk:11.0
ARG RUNTIME_IMAGE=mcr.microsoft.com/dotnet/aspnet:11.0-resolute-chiseled

FROM $SDK_IMAGE AS build
WORKDIR /source
COPY . .
RUN dotnet publish src/Server -c Release -o /app && mkdir /data

FROM $RUNTIME_IMAGE
COPY --from=build /app /app
# The container runs as the user "app" (1654), not as root. A new volume gets the owner of this directory.
COPY --from=build --chown=1654:1654 /data /data
VOLUME /data
EXPOSE 6379 7001 8080
ENTRYPOINT ["/app/raftkv"]
# A single node. Other arguments of "docker run" replace these.
# It requires no access tokens, so that a first client works without a further step. Every client that reaches a port has access, and the
# node warns of that. Publish the ports on 127.0.0.1 only, or repeat these arguments with --require-token.
CMD ["serve", "--id", "n1", "--data", "/data", "--cluster", "n1=127.0.0.1:7001", "--resp", "0.0.0.0:6379", "--http", "0.0.0.0:8080"]
