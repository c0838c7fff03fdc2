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

/** Retention times in ms, by setting. */
export type RetentionTimes = { readonly [Name in RetentionSetting]?: number }

/** Whether a start without the setting would delete what this time keeps. */
export const isLongerThanDefault = (ms: number): boolean => ms < 0 || ms > retentionMsDefault

/**
 * Copies the settings. A time that they do not set is the one in the log, if there is one, so that a broker which lacks
 * a flag deletes nothing. `stored` is called at each use, because another broker can change it.
 */
export function inheritRetention<S extends RetentionChoices & Required<RetentionTimes>>(
  settings: S,
  stored: () => RetentionTimes,
): S {
  const copy = { ...settings }
  for (const name of retentionSettings) {
    if (isChosen(settings, name)) continue
    const get = (): number => stored()[name] ?? retentionMsDefault
    Object.defineProperty(copy, name, { get, enumerable: true })
  }
  return copy
}
