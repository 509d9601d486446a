// Acknowledges alerts or takes that back, and reports how many have changed.

import * as api from '../../alerts';
import { plural } from '../../units';
import { runAction } from './actions';

export function acknowledge(isOn: boolean, change: () => Promise<api.Changed>) {
  runAction(async () => {
    const { fingerprints, changed, hasMore } = await change();
    const done = (word: string) => `${word} ${plural(changed, 'alert')}.`;
    const others = fingerprints.length - changed;
    const text = [
      done(isOn ? 'Acknowledged' : 'Unacknowledged'),
      others > 0 && `${plural(others, 'alert')} had changed meanwhile.`,
      hasMore && 'More alerts pass the filters.',
    ];
    const undo = () =>
      api.setAcknowledged(fingerprints, false).then(() => ({ text: done('Unacknowledged') }));
    // Undo is not offered if other people acknowledged some of the alerts, because it would remove their
    // acknowledgements too.
    return { text: text.filter(Boolean).join(' '), ...(isOn && changed > 0 && others === 0 && { undo }) };
  });
}

export const acknowledgeThese = (fingerprints: string[], isOn: boolean) =>
  acknowledge(isOn, async () => {
    const { changed } = await api.setAcknowledged(fingerprints, isOn);
    return { fingerprints, changed, hasMore: false };
  });
