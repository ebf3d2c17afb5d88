// Process the items two at a time.
function chunk(array, size) {
  return Array.from({ length: Math.ceil(array.length / size) }, (_, i) => array.slice(i * size, (i + 1) * size));
}

const results = [];
for (const [index, batch] of chunk(cotal.input, 2).entries()) {
  const done = await Promise.all(
    batch.map(async (id) => {
      await cotal.post("general", `Processing ${id}`, { name: `batch-${index}-${id}` });
      return { id, batch: index };
    }),
  );
  results.push(...done);
}
results.sort((a, b) => b.batch - a.batch || a.id.localeCompare(b.id));
cotal.output(results.map(({ id }) => id));
