// What the server composes is in English. It is marked so, for screen readers and for pages that run from right to left.
import type { ComponentChildren } from 'preact';

/** The attributes of an element that holds only English. */
export const IN_ENGLISH = { lang: 'en', dir: 'ltr' } as const;

/** Nothing, if there is no text. */
export const english = (text?: string | null): ComponentChildren => text && <bdi {...IN_ENGLISH}>{text}</bdi>;
