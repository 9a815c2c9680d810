// Sentences that the server composes. They stay in English in every language.
import type { ComponentChildren } from 'preact';
import { english } from '../shared/english';
import { phrase, sentence } from '../shared/format';

export const serverPhrase = (text: string): ComponentChildren => english(phrase(text));

export const serverSentence = (text: string): ComponentChildren => english(sentence(text));

export const serverLines = (lines: string[]): ComponentChildren[] => lines.map(serverSentence);

/** The effect that a dry run has found. The server words it as an order, such as "delete the account". */
export const serverPlan = (what: string): ComponentChildren => serverSentence(`This will ${what}`);
