// Matches what a user has typed against the fixed choices of a setting.

/** The choice that equals `text` except for letter case and surrounding spaces, or else `text` itself. */
export function matchChoice(text: string, choices: readonly string[] = []): string {
  const wanted = text.trim().toLowerCase()
  return choices.find(choice => choice.toLowerCase() === wanted) ?? text
}
