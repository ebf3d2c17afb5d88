/** HTTP requests to outside services, such as identity providers, with proxy support and a size limit. */
import { ErrorCode, notExecuted } from "./contract/errors.ts";

type Fetch = (url: URL, init: RequestInit) => Promise<Response>;

/** By whether they use the proxy, and by their certificates. */
const customFetches = new Map<string, Promise<Fetch>>();

/**
 * Fetches and buffers a response. Throws `resource-exhausted` if its body is larger than `maxBytes`. `ca` replaces the
 * certificates that Node trusts.
 */
export async function fetchBounded(
  url: URL,
  { ca, ...init }: RequestInit & { readonly ca?: string | undefined },
  maxBytes: number,
  onData?: () => void,
): Promise<Response> {
  const useProxy = url.protocol === "https:" && Boolean(process.env["HTTPS_PROXY"] || process.env["https_proxy"]);
  const key = `${useProxy} ${ca}`;
  if ((useProxy || ca !== undefined) && !customFetches.has(key)) customFetches.set(key, createFetch(useProxy, ca));
  const custom = customFetches.get(key);
  const send = custom === undefined ? fetch : await custom;
  const { body, status, statusText, headers } = await send(url, init);
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of (body as AsyncIterable<Uint8Array> | null) ?? []) {
    onData?.();
    size += chunk.length;
    if (size > maxBytes) throw notExecuted(ErrorCode.ResourceExhausted, `the response is over ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  return new Response(size === 0 ? null : Buffer.concat(chunks), { status, statusText, headers: [...headers] });
}

/** Node's own `fetch` ignores `HTTPS_PROXY` and `NO_PROXY`, and Node 20 has no option to change that. */
async function createFetch(useProxy: boolean, ca: string | undefined): Promise<Fetch> {
  const undici = await import("undici");
  const options = ca === undefined ? {} : { connect: { ca }, requestTls: { ca } };
  const dispatcher = useProxy ? new undici.EnvHttpProxyAgent(options) : new undici.Agent(options);
  // The types of the package and of Node's copy of it differ in details that are not used here.
  return (url, init) => undici.fetch(url, { ...(init as object), dispatcher }) as unknown as Promise<Response>;
}
