/** Selects the language of a new run. */
export type LanguageOption = {
  /** `"2"` is the standard language. Default: `"1"`. Forks, migrations and child runs keep their run's language. */
  readonly language?: "1" | "2" | undefined;
};
