// What the views of files have in common.
import { withoutControls } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import type { Path } from './dav';
import { endingOf, pageOf, titleOf } from './names';

const KINDS = Object.entries({
  pdf: /^pdf$/,
  picture: /^(jpe?g|png|gif|webp|avif|heic|svg|tiff?)$/,
  document: /^(docx?|odt|rtf|txt|md|pages)$/,
  sheet: /^(xlsx?|ods|csv|numbers)$/,
  slides: /^(pptx?|odp|key)$/,
});

export function FileIcon({ name, isFolder }: { name: string; isFolder?: boolean }) {
  const kind = isFolder ? 'folder' : KINDS.find(([, endings]) => endings.test(endingOf(name)))?.[0];
  return (
    <span class="file-icon" data-kind={kind}>
      <Icon name={isFolder ? 'folder' : 'page'} />
    </span>
  );
}

/** The ending stays visible if the name is cut, because it says what the file is. */
export function FileName({ name }: { name: string }) {
  const shown = withoutControls(name);
  const cut = shown.length > 20 && endingOf(shown) ? shown.lastIndexOf('.') : shown.length;
  return (
    <span class="file-name" dir="auto" title={shown}>
      <span class="truncate">{shown.slice(0, cut)}</span>
      <span>{shown.slice(cut)}</span>
    </span>
  );
}

interface TrailProps {
  folder: Path;
  /** Without it the steps are links. */
  open?: (folder: Path) => void;
  /** More attributes of a step. */
  attributes?: (folder: Path) => object;
}

/** The folders above this one. */
export function Trail({ folder, open, attributes }: TrailProps) {
  const above = folder.slice(0, -1).map((_, index) => folder.slice(0, index + 1));
  const step = (path: Path) =>
    open ? (
      <button type="button" class="bare" onClick={() => open(path)}>
        <bdi class="truncate">{titleOf(path)}</bdi>
      </button>
    ) : (
      <a href={pageOf(path)} {...attributes?.(path)}>
        <bdi class="truncate">{titleOf(path)}</bdi>
      </a>
    );

  return (
    above.length > 0 && (
      <ol class="file-trail" aria-label={t('Where you are')}>
        {above.map((path) => (
          <li>
            {step(path)}
            <Icon name="open" />
          </li>
        ))}
      </ol>
    )
  );
}
