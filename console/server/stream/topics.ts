/** What a page can watch, and the lines of its stream. The web application imports these types. */

/** `sources.ts` says what each topic covers. */
export type Topic =
  | "agents"
  | "all-requests"
  | "approvals"
  | "channels"
  | "connection"
  | "daemon-problems"
  | "daemons"
  | "direct"
  | "doctor-problems"
  | "erasures"
  | "health"
  | "own-requests"
  | "peers"
  | "people"
  | "personas"
  | "posts"
  | "read-marks"
  | "request-problems"
  | "runs"
  | "schedules"
  | `channel:${string}`
  | `delivery:${"chat" | "dm"}:${number}:${string}`
  | `log:${string}`
  | `progress:${string}`
  | `request:${string}`
  | `request-tree:${string}`
  | `run:${string}`;

/** Says that a topic may have changed. A `payload` only saves the page a request, so it can be left out at any time. */
export type Notice = { readonly topic: Topic; readonly payload?: unknown };

/** A line without a topic is a heartbeat. The first line is always one. */
export type StreamLine = Notice | { readonly topic?: undefined };
