/** Which host ports the scripts try before they change a deployment. */
import { expect, test } from "vitest";
import { neededPorts } from "../../../cli/deployment/change/ports.ts";
import { type Container, Project } from "../../../cli/deployment/docker-facts.ts";

const port = (published: string | undefined, more = {}) => ({ host_ip: "127.0.0.1", published, target: 7880, ...more });
const holding = (HostIp: string, HostPort: string, protocol = "tcp") =>
  ({ NetworkSettings: { Ports: { [`1/${protocol}`]: [{ HostIp, HostPort }], "9464/tcp": null } } }) as Container;
const needed = (services: object, ...containers: Container[]) =>
  neededPorts(Project.parse({ name: "shop", services }).services, containers);

test("a port that the new version adds is tried, and its setting is named", () => {
  const services = { proxy: { ports: [port("7480", { target: 7480 }), port("7880")] } };
  expect(needed(services, holding("127.0.0.1", "7480"))).toEqual([
    { service: "proxy", publish: "127.0.0.1:7880:7880/tcp", setting: "COTAL_A2A_PORT", rival: undefined },
  ]);
});

test.each([
  ["any free port", port(undefined), [], []],
  ["port 0", port("0"), [], []],
  ["a range", port("8443-8452"), [], ["127.0.0.1:8443-8452:7880/tcp"]],
  ["a range with a port of its own", port("8443-8452"), [holding("127.0.0.1", "8444")], []],
  ["its own port on every address", port("80", { host_ip: undefined }), [holding("127.0.0.1", "80")], []],
  ["every address", port("80", { host_ip: undefined }), [], ["80:7880/tcp"]],
  ["another address", port("80", { host_ip: "::1" }), [holding("127.0.0.1", "80")], ["[::1]:80:7880/tcp"]],
  ["another protocol", port("80", { protocol: "udp" }), [holding("127.0.0.1", "80")], ["127.0.0.1:80:7880/udp"]],
])("%s", (_title, wanted, containers, tried) => {
  expect(needed({ web: { ports: [wanted] } }, ...containers).map(({ publish }) => publish)).toEqual(tried);
});

test("a port that another service of the project has is a conflict, unless that service has no container", () => {
  const services = (scale: number) => ({ proxy: { ports: [port("7880")] }, web: { scale, ports: [port("7880")] } });
  expect(needed(services(1), holding("127.0.0.1", "7880")).map(({ rival }) => rival)).toEqual(["web", "proxy"]);
  expect(needed(services(0))).toMatchObject([{ service: "proxy", rival: undefined }]);
});
