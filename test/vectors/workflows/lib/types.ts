export interface Input {
  files: string[];
}
