import { testProjects } from "./projects.ts";

testProjects("npm", "Husky", "pnpm");
