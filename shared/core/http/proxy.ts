/** Decides which requests use the proxy that the environment names. */

/** An entry of `NO_PROXY`, such as `example.com`, `*.example.com:8443` or `[fd00::1]`. */
const EXCEPTION = /^(?:\*?\.)?(?<host>\[.+\]|[^:]+)(?::(?<port>\d+))?$/;

export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "[::1]" || /^127(?:\.\d{1,3}){3}$/.test(host);
}

/** Returns the value of `HTTPS_PROXY`, if it applies to the address. An empty variable counts as unset. */
export function proxyFor(url: URL, env = process.env): string | undefined {
  const proxy = env["https_proxy"] || env["HTTPS_PROXY"];
  if (!proxy || url.protocol !== "https:") return undefined;
  const exceptions = (env["no_proxy"] || env["NO_PROXY"] || "").toLowerCase().split(/[\s,]+/);
  return exceptions.some((entry) => matches(entry, url)) ? undefined : proxy;
}

function matches(entry: string, { hostname, port }: URL): boolean {
  if (entry === "*" || `[${entry}]` === hostname) return true;
  const exception = EXCEPTION.exec(entry)?.groups;
  if (exception === undefined) return false;
  const isSamePort = exception["port"] === undefined || exception["port"] === (port || "443");
  return isSamePort && `.${hostname}`.endsWith(`.${exception["host"]}`);
}
