/** The third-party packages that the code of `cotal-client` may import. None of them has a native addon. */

/** The client package depends on these, at the versions in `package.json`. */
export const INSTALLED_PACKAGES: readonly string[] = [
  "@nats-io/jetstream",
  "@nats-io/jwt",
  "@nats-io/nats-core",
  "@nats-io/nkeys",
  "@nats-io/transport-node",
  "ajv",
  "re2js",
  "ws",
  "zod",
];

/** The build copies what it uses of these, because they are slow to import or large. OpenTelemetry installs 30 MB. */
export const BUNDLED_PACKAGES: readonly string[] = [
  "@exodus/bytes",
  "@opentelemetry/api",
  "@opentelemetry/core",
  "@opentelemetry/exporter-trace-otlp-http",
  "@opentelemetry/exporter-trace-otlp-proto",
  "@opentelemetry/resources",
  "@opentelemetry/sdk-trace",
  "@sveltejs/acorn-typescript",
  "acorn",
  "canonicalize",
  "eventsource-parser",
  "https-proxy-agent",
  "jose",
  "lru-cache",
  "openid-client",
  "p-limit",
];
