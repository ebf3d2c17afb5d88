/** The saved settings with which web pages reach the spaces of a state directory. */
import { join } from "node:path";
import { readIfThere } from "../core/files.ts";
import { WEBSOCKET_VARIABLE, WEB_ORIGINS_VARIABLE, parseWebOrigins } from "../identity/contract/web-origins.ts";

export type WebPageSettings = {
  readonly origins: readonly string[];
  readonly brokerPort: number | undefined;
  /** Chosen by the launcher. */
  readonly exchangePort: number | undefined;
};

/** Where the trust program saves the value of a broker's environment variable. */
export const brokerSettingFile = (state: string, variable: string): string =>
  join(state, "broker", variable.toLowerCase());

export const pageExchangePortFile = (state: string): string => join(state, "broker", "page-exchange.port");

const readPort = (file: string): number | undefined => Number(readIfThere(file)) || undefined;

export function readWebPageSettings(state: string): WebPageSettings {
  return {
    origins: parseWebOrigins(readIfThere(brokerSettingFile(state, WEB_ORIGINS_VARIABLE)) ?? "") ?? [],
    brokerPort: readPort(brokerSettingFile(state, WEBSOCKET_VARIABLE)),
    exchangePort: readPort(pageExchangePortFile(state)),
  };
}
