/** The origins of the web pages that may use a space. The public exchange and the broker read the same setting. */

export const WEBSOCKET_VARIABLE = "COTAL_BROKER_WEBSOCKET";
export const WEB_ORIGINS_VARIABLE = "COTAL_WEB_ORIGINS";
export const WEB_ORIGINS_FORM = "origins such as https://app.example.com, without a path or *, separated by commas";

/** Returns the origins as a browser sends them, or `undefined` if one is invalid. */
export function parseWebOrigins(text: string): string[] | undefined {
  const origins = text
    .split(/[\s,]+/)
    .filter(Boolean)
    .map(parseOrigin);
  return origins.every((origin) => origin !== undefined) ? [...new Set(origins)] : undefined;
}

function parseOrigin(text: string): string | undefined {
  if (!/^https?:\/\//i.test(text) || text.includes("*") || !URL.canParse(text)) return undefined;
  const { origin, href } = new URL(text);
  return href === `${origin}/` ? origin : undefined;
}

const PREFLIGHT_HEADERS = {
  "access-control-allow-methods": "GET, POST",
  "access-control-allow-headers": "content-type",
  "access-control-max-age": "600",
};

/** The headers of a token exchange's response to a page from a listed origin. */
export const corsHeaders = (origin: string, isPreflight: boolean): Record<string, string> => ({
  "access-control-allow-origin": origin,
  "access-control-expose-headers": "date, retry-after",
  vary: "origin",
  ...(isPreflight && PREFLIGHT_HEADERS),
});
