import { afterEach, expect, test, vi } from "vitest";
import { allowsPlaintext } from "../../../cli/agents/environments/exchange.ts";

afterEach(() => void vi.unstubAllEnvs());

test.each(["http://auth-edge:7480", "HTTP://auth.example", "http://127.0.0.1.example"])(
  "W136R.08 an environment may use the exchange %s, except in strict mode",
  (exchange) => {
    expect(allowsPlaintext(exchange)).toBe(true);
    vi.stubEnv("COTAL_STRICT", "true");
    expect(() => allowsPlaintext(exchange)).toThrow("requires TLS");
  },
);

test.each(["https://auth.example", "http://127.0.0.1:7480", "http://localhost:7480", "http://[::1]:7480"])(
  "W136R.08 the exchange %s needs no exception, also in strict mode",
  (exchange) => {
    vi.stubEnv("COTAL_STRICT", "true");
    expect(allowsPlaintext(exchange)).toBe(false);
  },
);
