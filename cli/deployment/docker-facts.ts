/** What the scripts have asked Docker and Compose. They pass it in files, because a step cannot reach Docker. */
import { z } from "zod";
import { DAEMONS } from "../../shared/identity/keys/daemons.ts";
import type { Checkout } from "./checkout.ts";

/** A private folder in the checkout, which exists while a script runs. */
export const EXCHANGE_FOLDER = ".cotal/deploy";

/** The services of every daemon but the manager, in the order in which they are replaced. They have no data of their own. */
export const STATELESS_SERVICES = Object.values(DAEMONS)
  .flatMap(({ containers }) => containers)
  .filter((name) => name !== "manager");

export const isManager = (service: string): boolean => /^manager(?:-|$)/.test(service);

export const Label = {
  /** On the services of deploy/application.yml, which apply a team file. */
  ApplicationStep: "cotal-application-step",
  /** On a generated service: the service of which it is another instance. */
  InstanceOf: "cotal-instance-of",
  /** On a generated service: the space for which it was added. */
  Space: "cotal-space",
  /** On a service of another machine: a digest of the files that it mounts. */
  Files: "cotal-files",
  /** Two instances of a daemon may run at the same time only if they have the same value. */
  Compatibility: "cotal-compatibility",
  Service: "com.docker.compose.service",
  ConfigHash: "com.docker.compose.config-hash",
} as const;

const Port = z.looseObject({
  target: z.int(),
  published: z.string().optional(),
  host_ip: z.string().optional(),
  protocol: z.string().optional(),
});
export type Port = z.infer<typeof Port>;

const Mount = z.looseObject({
  type: z.string(),
  source: z.string().optional(),
  target: z.string(),
  volume: z.looseObject({ subpath: z.string().optional() }).optional(),
});
export type Mount = z.infer<typeof Mount>;

const Service = z.looseObject({
  image: z.string().optional(),
  pull_policy: z.string().optional(),
  command: z.array(z.string()).nullish(),
  environment: z.record(z.string(), z.string().nullable()).default({}),
  labels: z.record(z.string(), z.string()).default({}),
  networks: z.record(z.string(), z.looseObject({ aliases: z.array(z.string()).optional() }).nullable()).default({}),
  ports: z.array(Port).default([]),
  volumes: z.array(Mount).default([]),
  configs: z.array(z.object({ source: z.string(), target: z.string().optional() })).default([]),
  depends_on: z.record(z.string(), z.looseObject({ condition: z.string() })).default({}),
  scale: z.int().optional(),
  deploy: z.looseObject({ replicas: z.int().optional() }).optional(),
});
export type Service = z.infer<typeof Service>;

/** The output of `docker compose config`, in which overlays and variables are resolved. */
export const Project = z.object({
  name: z.string(),
  services: z.record(z.string(), Service),
  networks: z.record(z.string(), z.unknown()).default({}),
  volumes: z.record(z.string(), z.unknown()).default({}),
  configs: z.record(z.string(), z.object({ file: z.string().optional() })).default({}),
});
export type Project = z.infer<typeof Project>;

/** An entry of `docker inspect`. */
export const Container = z.object({
  Id: z.string(),
  Image: z.string(),
  RestartCount: z.int(),
  Config: z.object({ Image: z.string(), Labels: z.record(z.string(), z.string()) }),
  Mounts: z.array(z.object({ Type: z.string(), Source: z.string(), Destination: z.string() })),
  /** The host ports that it holds now, by its own port and protocol, such as `7880/tcp`. */
  NetworkSettings: z
    .object({
      Ports: z.record(z.string(), z.array(z.object({ HostIp: z.string(), HostPort: z.string() })).nullable()).nullish(),
    })
    .nullish(),
  State: z.object({
    Status: z.string(),
    ExitCode: z.int(),
    StartedAt: z.string(),
    Health: z.object({ Status: z.string() }).nullish(),
  }),
});
export type Container = z.infer<typeof Container>;

export const serviceOf = ({ Config }: Container): string => Config.Labels[Label.Service] ?? "";
export const replicasOf = ({ scale, deploy }: Service): number => scale ?? deploy?.replicas ?? 1;

export function requireService({ services }: Project, name: string): Service {
  const service = services[name];
  if (service === undefined) throw new Error(`the Compose files have no service ${name}`);
  return service;
}

export const readFact = (checkout: Checkout, name: string): string => checkout.read(`${EXCHANGE_FOLDER}/${name}`) ?? "";

export const readProject = (checkout: Checkout, name: string): Project =>
  Project.parse(JSON.parse(readFact(checkout, name)));

export const parseContainers = (text: string): Container[] => z.array(Container).parse(JSON.parse(text || "[]"));

/** A table for a script: one row in each line, with spaces between the fields. */
export const formatRows = (rows: readonly (readonly string[])[]): string =>
  rows.map((row) => `${row.join(" ")}\n`).join("");

export const parseRows = (text: string): string[][] =>
  text.split("\n").flatMap((line) => (line === "" ? [] : [line.split(" ")]));

export function writeFact(checkout: Checkout, name: string, text: string): void {
  checkout.write(`${EXCHANGE_FOLDER}/${name}`, text, "secret");
}
