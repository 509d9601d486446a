// Whether a dashboard still waits for its first values.

import { useCounted } from '../../counted';
import { Store } from '../../store';

const awaited = new Store(0);

/** Reports whether a visible part of the view is still waiting for its first response from the node. */
export const useAwaited = (isAwaited: boolean) => useCounted(awaited, isAwaited);

export const isAnyAwaited = () => awaited.get() > 0;
