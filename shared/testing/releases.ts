import first from './releases/47e5820.json' with { type: 'json' };
import second from './releases/3fdbc69.json' with { type: 'json' };
import third from './releases/44b1ef3.json' with { type: 'json' };
import fourth from './releases/5fc0820.json' with { type: 'json' };
import fifth from './releases/cabb4f8.json' with { type: 'json' };
import sixth from './releases/bfeb381.json' with { type: 'json' };
import seventh from './releases/b59213b.json' with { type: 'json' };
import eighth from './releases/04ea3ce.json' with { type: 'json' };

/** The released commits. Three builds called themselves 0.1.0, so the changelog names them by their store format. */
export const RELEASE = {
  format5: '47e5820',
  format6: '3fdbc69',
  format8: '44b1ef39',
  v020: '5fc08206',
  v030: 'cabb4f8f',
  v040: 'bfeb3816',
  v050: 'b59213b7',
  v060: '04ea3ced',
} as const;

/** `npm run verify -- compatibility` runs the tests of each release from 0.2.0 to this one against today's code. */
export const LAST_RELEASE: string = RELEASE.v060;

/** A release, with the messages that it added. */
export interface Release {
  readonly commit: string;
  readonly layouts: readonly string[];
  readonly frames: readonly { readonly kind: string; readonly hex: string; readonly says: string }[];
}

export const RELEASES: readonly Release[] = [first, second, third, fourth, fifth, sixth, seventh, eighth];
