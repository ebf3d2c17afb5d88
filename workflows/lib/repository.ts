/** Chooses the repository in a space that has a manager for each of several. */

/** Sends the run's later steps and agents to the managers of a repository. With null, any manager may take them. */
export async function useRepository(repository: string | null): Promise<void> {
  if (repository !== null) await cotal.call("manager", "use-repository", { repository }, { name: "use-repository" });
}
