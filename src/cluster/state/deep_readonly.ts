/** The type through which queries see the state, so that the compiler rejects any change. */

/** `T` with every property, array, map and set made read-only, at every depth. */
export type DeepReadonly<T> = T extends ((...args: never[]) => unknown) ? T
  : T extends Float64Array ? ArrayLike<number>
  : T extends ReadonlyMap<infer Key, infer Value> ? ReadonlyMap<Key, DeepReadonly<Value>>
  : T extends ReadonlySet<infer Value> ? ReadonlySet<DeepReadonly<Value>>
  : T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> }
  : T;
