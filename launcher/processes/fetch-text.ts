/** Reads a health route on this machine. */
import { get } from "node:http";

const TIMEOUT_MS = 2000;
const MAX_BODY = 1024 * 1024;

/** Returns the body whatever the status is, or `undefined` if there is no response. */
export function fetchText(url: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = get(url, { timeout: TIMEOUT_MS }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        text = (text + chunk).slice(0, MAX_BODY);
      });
      response.once("end", () => resolve(text));
      response.once("error", () => resolve(undefined));
    });
    request.once("timeout", () => request.destroy());
    request.once("error", () => resolve(undefined));
  });
}
