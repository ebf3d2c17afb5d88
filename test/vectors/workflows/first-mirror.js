// Use the first mirror that answers.
async function probe({ name, latency, broken }) {
  await new Promise((r) => setTimeout(r, latency));
  if (broken) throw new TypeError(`${name} is broken`);
  return name;
}

const chosen = await Promise.any(cotal.input.map(probe));
let errors;
try {
  await Promise.any(cotal.input.filter((m) => m.broken).map((m) => probe(m)));
} catch (e) {
  errors = e.errors.map((x) => x.message);
}
cotal.output({ chosen, errors });
