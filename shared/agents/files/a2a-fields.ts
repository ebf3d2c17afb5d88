/** The fields of a persona with `agent: a2a`. In any other persona, these names are ordinary metadata. */
import { z } from "zod";

const MAX_LENGTH = 4096;
const URL_HINT = "expected an address such as http://127.0.0.1:9000, without a user or password";

/** Returns undefined unless the text is an HTTP or HTTPS address without a user or password. */
export function httpUrl(text: string, base?: URL): URL | undefined {
  const url = URL.canParse(text, base?.href) ? new URL(text, base) : undefined;
  const isHttp = url?.protocol === "http:" || url?.protocol === "https:";
  return isHttp && url.username === "" && url.password === "" ? url : undefined;
}

const Text = z.string().min(1).max(MAX_LENGTH);
const Url = z
  .string(URL_HINT)
  .max(MAX_LENGTH)
  .refine((text) => httpUrl(text) !== undefined, URL_HINT);

/** `clientId` and `clientSecret` can name the manager's environment variables. */
const OAuthClientFields = z.strictObject({
  tokenUrl: Url,
  clientId: Text,
  clientSecret: Text,
  sendSecretIn: z.enum(["header", "body"]).optional(),
  /** Further parameters of the token request, such as `scope` or `audience`. */
  parameters: z.record(z.string(), Text).optional(),
});

export const A2aFields = z
  .object({
    /** The server's address, or that of its agent card. */
    url: Url,
    /** Their values can name the manager's environment variables, as in `Bearer ${TOKEN}`. */
    headers: z.record(z.string().regex(/^[\w-]{1,128}$/, "expected the name of a header"), z.string().max(MAX_LENGTH)),
    /** A file with a bearer token, which is read again for each call. */
    bearerTokenFile: Text.startsWith("/", "expected an absolute path"),
    /** Gets bearer tokens with OAuth's client credentials grant. */
    oauthClient: OAuthClientFields,
    /** Who decides on a tool call for which the server asks for confirmation. Default: `owner`. */
    confirmations: z.enum(["owner", "permissions", "sender"]),
    /** Whether data parts are written into the text of messages and answers. Default: `text`. */
    messageParts: z.enum(["text", "intact"]),
    /** Whether answers are read as a stream, if the server's card offers that. Default: true. */
    streaming: z.union([z.boolean(), z.stringbool()], "expected true or false"),
  })
  .partial();
export type A2aFields = z.infer<typeof A2aFields>;
