// Check every service, and report those that fail.
class CheckError extends Error {
  constructor(service, reason) {
    super(`${service}: ${reason}`);
    this.name = "CheckError";
    this.service = service;
  }
}

async function checkService(service) {
  if (!service.url) throw new CheckError(service.name, "no URL");
  await cotal.call("com.example.health", "check", { url: service.url }, { name: `check ${service.name}` });
  return service.name;
}

const jobs = cotal.input.services.map(checkService);
const results = await Promise.allSettled(jobs);
cotal.output({
  up: results.filter((r) => r.status === "fulfilled").map((r) => r.value).sort(),
  down: results.filter((r) => r.reason instanceof CheckError).map((r) => String(r.reason)),
});
