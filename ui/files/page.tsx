// The page of files: the user's own, those that others share, and the attachments of the mail.
import { useRef } from 'preact/hooks';
import { useKeys } from '../app/keys';
import { Place, Places } from '../app/places';
import { useCurrent } from '../shared/current';
import { size } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { Empty, loaded, meter, Notice, Search } from '../shared/parts';
import { focusOn, useRedraw } from '../shared/redraw';
import { go, parameter } from '../shared/route';
import { attempt } from '../shared/toast';
import { askForFolder } from './actions';
import { Attachments } from './attachments';
import { home, isOwn, keyOf, mayWrite, parentOf, type Path, readQuota } from './dav';
import { dropTarget } from './drag';
import { search } from './find';
import { FileList } from './list';
import { pageOf, shownFolder, titleOf } from './names';
import { Trail } from './parts';
import { useFolder, useReturns, version } from './state';
import { upload, Uploads } from './uploads';

function Side({ owner }: { owner: string | null }) {
  const shared = (useFolder([]).data ?? []).filter(({ path }) => !isOwn(path));
  const quota = useCurrent('', version, readQuota);
  const place = (path: Path) => (
    <Place
      key={path[0]}
      icon={isOwn(path) ? 'folder' : 'people'}
      name={titleOf(path)}
      href={pageOf(path)}
      isCurrent={path[0] === owner}
    />
  );

  return (
    <Places label={t('Places')}>
      {place(home())}
      <Place icon="file" name={t('Attachments')} href="/files?show=attachments" isCurrent={!owner} />
      {shared.length > 0 && <h2>{t('Shared with you')}</h2>}
      {shared.map(({ path }) => place(path))}

      {quota.data && (
        <div class="foot storage">
          <p class="secondary">{t('Mail and files')}</p>
          {meter(quota.data.used, quota.data.limit, size)}
        </div>
      )}
    </Places>
  );
}

function Folder({ folder, isWritable }: { folder: Path; isWritable: boolean }) {
  return loaded(useFolder(folder), (entries) =>
    entries.length ? (
      <FileList entries={entries} mayWrite={isWritable} />
    ) : (
      <Empty title={t('This folder is empty')}>{isWritable && <p>{t('Upload files, or drop them here.')}</p>}</Empty>
    ),
  );
}

function Results({ text }: { text: string }) {
  return loaded(
    useCurrent('', `${version} ${text}`, () => search(text)),
    ({ entries, isComplete }) => (
      <>
        {!isComplete && (
          <Notice level="warning">
            {t('You have too many folders to search them all. The deepest ones were left out.')}
          </Notice>
        )}
        {entries.length ? <FileList entries={entries} isSearch /> : <Empty title={t('Nothing matches')} />}
      </>
    ),
  );
}

function Tools({ folder }: { folder: Path }) {
  const input = useRef<HTMLInputElement>(null);
  useKeys(t('Files'), { n: [t('New folder'), () => askForFolder(folder)] });

  function onChange({ currentTarget }: { currentTarget: HTMLInputElement }): void {
    const files = [...(currentTarget.files ?? [])];
    currentTarget.value = '';
    attempt(() => upload(folder, files));
  }

  return (
    <>
      <button onClick={() => askForFolder(folder)}>{t('New folder')}</button>
      <button class="primary" onClick={() => input.current?.click()}>
        <Icon name="upload" />
        {t('Upload')}
      </button>
      <input ref={input} type="file" multiple hidden onChange={onChange} />
    </>
  );
}

/** A file that is dropped beside its target would take the place of the page. */
function refuseDrop(event: DragEvent): void {
  if (event.defaultPrevented || !event.dataTransfer?.types.includes('Files')) return;
  event.preventDefault();
  event.dataTransfer.dropEffect = 'none';
}

export default function Files() {
  useRedraw();
  useReturns();

  const folder = shownFolder();
  const text = parameter('q');
  const isAttachments = parameter('show') === 'attachments';
  const isFolder = !isAttachments && !text;
  const rights = useCurrent(folder[0], version, () => mayWrite(folder.slice(0, 1)));
  const isWritable = isFolder && Boolean(rights.data);

  useKeys(t('Files'), {
    '/': [t('Search files'), () => focusOn('.files [type="search"]')],
    u: isFolder && folder.length > 1 && [t('Go to the folder above'), () => go(pageOf(parentOf(folder)))],
  });

  return (
    <main class="view files" onDragOver={refuseDrop} onDrop={refuseDrop}>
      <header>
        <div class="page-title file-place">
          {isFolder && <Trail folder={folder} attributes={isWritable ? dropTarget : undefined} />}
          <h1 class="truncate" tabindex={-1}>
            <bdi>{isAttachments ? t('Attachments') : text ? t('Search results') : titleOf(folder)}</bdi>
          </h1>
        </div>
        <Search label={isAttachments ? t('Search attachments') : t('Search files')} />
        {isWritable && <Tools folder={folder} />}
      </header>

      <div class="split">
        <Side owner={isAttachments ? null : folder[0]} />
        <div class="file-area" {...(isWritable && dropTarget(folder))}>
          {isAttachments ? (
            <Attachments text={text} />
          ) : text ? (
            <Results text={text} />
          ) : (
            <Folder key={keyOf(folder)} folder={folder} isWritable={isWritable} />
          )}
          <Uploads />
        </div>
      </div>
    </main>
  );
}
