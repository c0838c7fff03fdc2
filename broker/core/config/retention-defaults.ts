// The broker's two retention times. A time that someone has set applies to everything, but the default spares
// unfinished work, such as pending dead letters, and groups that have records left to read.

export const retentionMsDefault = 7 * 86_400_000

export const retentionSettings = ['logRetentionMs', 'offsetsRetentionMs'] as const
export type RetentionSetting = (typeof retentionSettings)[number]

export type RetentionChoices = {
  /** The times that were set, which may equal the default. Derived when the settings are resolved. */
  readonly chosenRetention?: readonly RetentionSetting[] | undefined
}

/** Whether someone has set this time. */
export function isChosen<Name extends RetentionSetting>(
  settings: RetentionChoices & Readonly<Record<Name, number>>,
  name: Name,
): boolean {
  return settings[name] !== retentionMsDefault || settings.chosenRetention?.includes(name) === true
}
