// The form in which a message is written, as a window or under its conversation.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Anchor, openMenu, Tool } from '../../app/menu';
import { isTemporary } from '../../jmap/client';
import { originalOf } from '../../shared/api';
import { classes } from '../../shared/classes';
import { Details } from '../../shared/details';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { Failure, Notice } from '../../shared/parts';
import { redraw } from '../../shared/redraw';
import { isPhone } from '../../shared/route';
import { toast } from '../../shared/toast';
import { type Editing, Editor, Formats, shortcutOf, useEditing } from '../editor/editor';
import type { Written } from '../editor/protocol';
import { isMask } from '../masks';
import { chooseTime } from '../times';
import type { Draft } from './draft';
import { Envelope } from './envelope';
import { asPlainText, withQuoteShown } from './fields';
import { offerLinks } from './large-files';
import { MissingLinks, nameOfLink } from './links';
import { toText } from './markup';
import { chooseTemplate, saveAsTemplate } from './open';
import { fieldId, isSendable, maxDelay, send } from './sending';
import { Answered } from './team';
import { AttachmentList } from './uploads';

interface Writing {
  draft: Draft;
  editing: Editing;
}

function statusOf({ error, isKept, isUntouched, isUploaded, state }: Draft): string {
  if (error && state.isDirty) return isKept ? t('Only in this browser') : t('Not saved');
  return isUntouched || state.isDirty || !isUploaded || error ? '' : t('Saved');
}

function insert({ draft, editing }: Writing, html: string): void {
  if (draft.fields.isPlain) editing.frame?.insertText(toText(html));
  else editing.frame?.insertHtml(html);
}

function insertLinks(writing: Writing, html: string, links: string[]): void {
  const { draft } = writing;
  draft.change({ linkNames: [...(draft.fields.linkNames ?? []), ...links.flatMap(nameOfLink)] });
  insert(writing, html);
}

/** With `mayInline`, images go into the text. */
function addFiles(writing: Writing, files: File[], mayInline: boolean): void {
  const { uploads } = writing.draft;
  const tooLarge: File[] = [];
  let images = '';
  for (const file of files) {
    if (uploads.fits(file)) images += uploads.attach(file, mayInline);
    else tooLarge.push(file);
  }

  if (images) insert(writing, images);
  if (!tooLarge.length) return;

  if (isMask(writing.draft.fields.identity))
    toast({ text: t('This file is too large to attach, and a link to it would show your real address.') });
  else offerLinks(tooLarge, (html, links) => insertLinks(writing, html, links));
}

const finish = (draft: Draft): unknown => (draft.fields.isTemplate ? draft.close() : send(draft));

function openMore(anchor: Anchor, writing: Writing): void {
  const { draft } = writing;
  const { isPlain, isTemplate, wantsReceipt } = draft.fields;

  openMenu(anchor, t('More options'), [
    {
      label: `${t('Attach from Files')}…`,
      run: async () => (await import('../../files/mail')).chooseFiles((files) => addFiles(writing, files, false)),
    },
    { label: `${t('Insert a template')}…`, run: () => chooseTemplate(anchor, draft, (html) => insert(writing, html)) },
    !isTemplate && { label: t('Save as template'), run: () => saveAsTemplate(draft) },
    {
      label: wantsReceipt ? t('Do not ask for a read receipt') : t('Ask for a read receipt'),
      run: () => draft.change({ wantsReceipt: !wantsReceipt }),
    },
    {
      label: isPlain ? t('Switch to formatted text') : t('Switch to plain text'),
      run: () => draft.change(isPlain ? { isPlain: false } : asPlainText(draft.fields)),
    },
  ]);
}

/** The original of a reply stays out of the way until the user asks for it. Then it can be edited like the rest. */
function Original({ draft, editing }: Writing) {
  const { quote } = draft.fields;

  function show(): void {
    draft.fields = { ...draft.fields, ...withQuoteShown(draft.fields) };
    if (draft.isUntouched) redraw();
    else draft.change();
    queueMicrotask(() => editing.focus());
  }

  function remove(): void {
    draft.change({ quote: '' });
    editing.focus();
    toast({
      text: t('The original was removed.'),
      undo: () => {
        draft.change({ quote });
        toast(null);
      },
    });
  }

  return (
    <div class="original">
      <button type="button" class="bare" title={t('Quote it, and reply between its lines')} onClick={show}>
        {t('Show the original')}
      </button>
      <button type="button" class="bare" aria-label={t('Remove the original')} onClick={remove}>
        {t('Remove')}
      </button>
    </div>
  );
}

function Text(writing: Writing) {
  const { draft, editing } = writing;
  const { html, quote, isQuoteShown, isPlain } = draft.fields;
  const fieldsOf = (written: Written) => ({ html: written.html, quote: written.quote ?? draft.fields.quote });

  function onChange(written: Written): void {
    const changed = fieldsOf(written);
    if (changed.html !== draft.fields.html || changed.quote !== draft.fields.quote) draft.change(changed);
  }

  return (
    <>
      <Editor
        editing={editing}
        label={t('Message')}
        html={html}
        quote={isQuoteShown ? quote : null}
        isPlain={isPlain}
        onChange={onChange}
        onLoad={(written) => Object.assign(draft.fields, fieldsOf(written))}
        onFiles={(files) => addFiles(writing, files, true)}
        onPaste={(pasted) => draft.uploads.withoutData(pasted)}
        imageOf={(source) => draft.uploads.imageOf(source)}
      />
      {quote && !isQuoteShown && <Original {...writing} />}
    </>
  );
}

function Actions(writing: Writing) {
  const { draft, editing } = writing;
  const { isTemplate, isPlain, identity, inReplyTo, original } = draft.fields;
  const picker = useRef<HTMLInputElement>(null);
  const [hasFormats, setFormats] = useState(false);

  function onPicked(input: HTMLInputElement): void {
    addFiles(writing, [...(input.files ?? [])], false);
    input.value = '';
  }

  return (
    <div class="actions">
      <AttachmentList uploads={draft.uploads} />
      {(inReplyTo || original?.keyword === '$answered') && (
        <Answered
          messageId={inReplyTo?.[0]}
          original={original}
          addresses={[identity]}
          // On a phone the draft covers the page.
          onShow={() => isPhone() && void draft.close()}
        />
      )}
      <MissingLinks fields={draft.fields} />
      {draft.notice && (
        <div role="alert">
          <Notice level="warning">{draft.notice}</Notice>
        </div>
      )}
      <Failure error={draft.refusal} />
      {!draft.refusal && draft.error && !isTemporary(draft.error) && (
        <Notice level="warning">
          {t('The draft cannot be saved: {reason}', { reason: draft.error.message })}
          <Details lines={[originalOf(draft.error)]} />
        </Notice>
      )}
      {!isPlain && <Formats editing={editing} />}
      <button type="button" class="primary" title="Ctrl+Enter" onClick={() => finish(draft)}>
        {isTemplate ? (
          t('Save template')
        ) : (
          <>
            <Icon name="sent" />
            {t('Send')}
          </>
        )}
      </button>
      {!isTemplate && (
        <Tool
          icon="clock"
          label={t('Send later')}
          shortcut="Ctrl+Shift+L"
          onClick={(button) =>
            isSendable(draft) && chooseTime(button, t('Send later'), (time) => send(draft, time), maxDelay())
          }
        />
      )}
      <Tool icon="file" label={t('Attach files')} shortcut="Ctrl+Shift+A" onClick={() => picker.current?.click()} />
      <input ref={picker} type="file" multiple hidden onChange={({ currentTarget }) => onPicked(currentTarget)} />
      {!isPlain && (
        <Tool
          class="tool show-formats"
          icon="text"
          label={t('Format')}
          isOn={hasFormats}
          onClick={() => setFormats(!hasFormats)}
        />
      )}
      <span class="gap" />
      <Tool
        icon="more"
        label={t('More options')}
        aria-haspopup="dialog"
        onClick={(button) => openMore(button, writing)}
      />
      <Tool
        icon="trash"
        label={isTemplate ? t('Delete template') : t('Discard draft')}
        shortcut="Ctrl+Shift+D"
        onClick={() => draft.discard()}
      />
    </div>
  );
}

/** The form takes the focus when the user has asked for it, and gives it back when it closes. */
function useFocus({ draft, editing }: Writing, form: { current: HTMLFormElement | null }): void {
  useLayoutEffect(() => {
    const before = document.activeElement as HTMLElement | null;
    return () => queueMicrotask(() => document.activeElement === document.body && before?.focus());
  }, []);

  useLayoutEffect(() => {
    if (!draft.wantsFocus) return;
    draft.wantsFocus = false;

    // The focus in the text could scroll the recipients that an assistant has chosen out of sight.
    const { to, subject, assistant } = draft.fields;
    if (assistant !== undefined) document.getElementById(fieldId(draft, 'assistant'))?.focus();
    else if (to.length && subject) editing.focus();
    else document.getElementById(fieldId(draft, to.length ? 'subject' : 'to'))?.focus();
    form.current?.scrollIntoView({ block: 'nearest' });
  });
}

export function Compose({ draft, isInline }: { draft: Draft; isInline?: boolean }) {
  const editing = useEditing();
  const writing = { draft, editing };
  const form = useRef<HTMLFormElement>(null);
  const [isFull, setFull] = useState(false);
  const [isDropTarget, setDropTarget] = useState(false);
  const isMinimized = draft.isMinimized && !isInline;
  useFocus(writing, form);

  function commandFor(event: KeyboardEvent): (() => unknown) | undefined {
    if (event.key === 'Escape') return () => (isFull ? setFull(false) : draft.close());
    if (!event.ctrlKey && !event.metaKey)
      return event.key === 'Enter' && (event.target as Element).id === fieldId(draft, 'subject')
        ? () => editing.focus()
        : undefined;

    const shortcut = shortcutOf(event);
    if (shortcut === 'ENTER') return () => finish(draft);
    if (shortcut === 'S') return () => draft.saveAll();
    return /^Shift\+[ABCDL]$/.test(shortcut)
      ? () => form.current?.querySelector<HTMLElement>(`button[title*="Ctrl+${shortcut}"]`)?.click()
      : undefined;
  }

  function onKeyDown(event: KeyboardEvent): void {
    const command = !event.isComposing && commandFor(event);
    if (!command) return;
    event.preventDefault();
    command();
  }

  function receive(event: Event, data: DataTransfer | null): void {
    setDropTarget(false);
    if (!data?.files.length) return;
    event.preventDefault();
    addFiles(writing, [...data.files], false);
  }

  function onDragOver(event: DragEvent): void {
    if (!event.dataTransfer?.types.includes('Files')) return;
    event.preventDefault();
    setDropTarget(true);
  }

  function toggleMinimized(): void {
    if (isMinimized) return draft.show();
    draft.isMinimized = true;
    redraw();
  }

  const title = isInline
    ? t('Draft')
    : draft.fields.subject || (draft.fields.isTemplate ? t('Template') : t('New message'));
  return (
    <form
      ref={form}
      class={classes(
        'composer',
        isInline ? 'inline' : 'window',
        isMinimized && 'minimized',
        isFull && 'full',
        isDropTarget && 'drop-target',
      )}
      aria-label={t('Compose: {title}', { title })}
      data-own-keys
      onSubmit={(event) => event.preventDefault()}
      onKeyDown={onKeyDown}
      onPaste={(event) => receive(event, event.clipboardData)}
      onDrop={(event) => receive(event, event.dataTransfer)}
      onDragOver={onDragOver}
      onDragLeave={() => setDropTarget(false)}
    >
      <div class="title">
        <h2 class="truncate">
          <bdi>{title}</bdi>
        </h2>
        <span class={draft.error ? 'warning' : 'muted'} role={draft.error ? 'status' : undefined}>
          {statusOf(draft)}
        </span>
        {!isInline && (
          <Tool
            class="tool minimize"
            icon="down"
            label={isMinimized ? t('Restore') : t('Minimize')}
            onClick={toggleMinimized}
          />
        )}
        {!isMinimized && (
          <Tool
            class="tool full-size"
            icon="expand"
            label={t('Full size')}
            isOn={isFull}
            onClick={() => setFull(!isFull)}
          />
        )}
        <Tool icon="close" label={t('Save and close')} shortcut="Esc" onClick={() => draft.close()} />
      </div>
      <div class="sheet">
        <Envelope draft={draft} />
        <Text {...writing} />
      </div>
      <Actions {...writing} />
    </form>
  );
}
