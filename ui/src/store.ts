import { useLayoutEffect, useState } from 'preact/hooks';

/** Renders the component again when a value outside of it changes. */
export function useSyncExternalStore<T>(listeners: Set<() => void>, value: () => T): T {
  const [, draw] = useState({});
  const drawn = value();
  useLayoutEffect(() => {
    const listener = () => draw({});
    listeners.add(listener);
    // The value may have changed between the render and this effect.
    if (!Object.is(value(), drawn)) listener();
    return () => {
      listeners.delete(listener);
    };
  }, [listeners]);
  return drawn;
}

/** A value that many components read and some change. */
export class Store<T> {
  readonly listeners = new Set<() => void>();
  constructor(private value: T) {}
  get = (): T => this.value;
  set(value: T) {
    if (Object.is(value, this.value)) return;
    this.value = value;
    for (const listener of this.listeners) listener();
  }
}

export function useStore<T>(store: Store<T>): T {
  return useSyncExternalStore(store.listeners, store.get);
}
