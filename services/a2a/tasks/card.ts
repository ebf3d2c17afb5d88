/** A publication's agent card. Anyone may read it, so it names no actor, role or program. */
import type { Publication } from "../../../shared/a2a/contract/publications.ts";

export const VERSION = "1.0";
export const LEGACY_VERSION = "0.3";

const BEARER = {
  scheme: "Bearer",
  description: "OWNER.ACTOR.SECRET, from the file that cotal actor secret --a2a-only writes",
};

export const modesOf = ({ to }: Publication): string[] => [
  "text/plain",
  "application/json",
  ...("start" in to ? [] : ["*/*"]),
];

export function cardOf(publication: Publication, url: string): object {
  const { name, description, publishedAt } = publication;
  const modes = modesOf(publication);
  return {
    name,
    description,
    version: new Date(publishedAt).toISOString(),
    supportedInterfaces: [VERSION, LEGACY_VERSION].map((protocolVersion) => ({
      url,
      protocolBinding: "JSONRPC",
      protocolVersion,
    })),
    capabilities: { streaming: true },
    securitySchemes: { actor: { httpAuthSecurityScheme: BEARER } },
    securityRequirements: [{ schemes: { actor: { list: [] } } }],
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: [{ id: name, name, description, tags: [name] }],
  };
}

/** It has its own path, because clients of both versions fetch a card without naming their version. */
export const legacyCardOf = (publication: Publication, url: string): object => ({
  ...cardOf(publication, url),
  url,
  protocolVersion: `${LEGACY_VERSION}.0`,
  preferredTransport: "JSONRPC",
  securitySchemes: { actor: { httpAuthSecurityScheme: BEARER, type: "http", ...BEARER } },
  security: [{ actor: [] }],
});
