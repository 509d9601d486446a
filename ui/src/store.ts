import { useLayoutEffect, useState } from 'preact/hooks';

/** Draws again when a value outside of components has changed. */
export function useSyncExternalStore<T>(listeners: Set<() => void>, value: () => T): T {
  const [, draw] = useState({});
  const drawn = value();
  useLayoutEffect(() => {
    const listener = () => draw({});
    listeners.add(listener);
    // It may have changed between drawing and here.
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
