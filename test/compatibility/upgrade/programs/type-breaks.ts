// Types that describe how a new type breaks programs that were written for an old one. Each is a union of messages, or
// `never`. check-exports.ts copies this file into its project.

type Callable = (...args: never) => unknown
type Unless<From, To, Message> = [From] extends [To] ? never : Message
type Name<Key> = Key extends string | number ? Key : 'a symbol'
type IsUnion<T, All = T> = T extends unknown ? ([All] extends [T] ? false : true) : never
/** Whether a type is compared member by member. */
type HasMembers<T> = [T] extends [Callable | readonly unknown[]]
  ? false
  : [T, IsUnion<T>] extends [object, false]
    ? true
    : false
/** Releases add error codes and states, and change constants. A branded number keeps its brand. */
type Widen<T> = T extends string
  ? string
  : T extends number
    ? keyof T extends keyof number
      ? number
      : T
    : T
type ArrayCallback = (item: never, index: number, array: never[]) => unknown

type ReadBreaks<Old, New> =
  | Unless<New, Widen<Old>, 'is not assignable to its old type'>
  | ([Old, New] extends [ArrayCallback, Callable]
      ? Unless<New, ArrayCallback, 'is no longer an array callback'>
      : never)

/** For a program that reads or calls a value of the type. */
export type OutputBreaks<Old, New> =
  HasMembers<Old> extends true
    ? {
        [Key in keyof Old]-?: `${Name<Key>} ${Key extends keyof New ? ReadBreaks<Old[Key], New[Key]> : 'was removed'}`
      }[keyof Old]
    : `it ${ReadBreaks<Old, New> | ([Old] extends [string] ? Unless<Old, New, 'has lost a value'> : never)}`

/** For a program that creates a value of the type. */
export type InputBreaks<Old, New> = [HasMembers<Old>, HasMembers<New>] extends [true, true]
  ? {
      [Key in keyof New]-?: `${Name<Key>} ${Key extends keyof Old
        ? Unless<Pick<Old, Key>, Pick<New, Key>, 'rejects old values'>
        : Unless<object, Pick<New, Key>, 'is new and required'>}`
    }[keyof New]
  : Unless<Old, New, 'it rejects old values'>

/** For the constructor and the static members of a class. */
export type ClassBreaks<Old, New> =
  | OutputBreaks<Omit<Old, 'prototype'>, New>
  | (Old extends new (
      ...args: infer Args
    ) => unknown
      ? Unless<New, new (...args: Args) => unknown, 'the constructor rejects old arguments'>
      : never)

/** A brand is unique to its declaration, so only the underlying type is comparable. */
export type Unbranded<T> = [T] extends [number] ? (keyof T extends keyof number ? T : number) : T
