export type Review = { file: string; note?: string };

async function review(file: string): Promise<Review> {
  const agent = await spawn("reviewer");
  const { note } = await turn(agent, { name: file, prompt: `Review ${file}` });
  return { file, note };
}

export const reviewAll = (files: string[]) => Promise.all(files.map(review));
