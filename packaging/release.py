#!/usr/bin/env python3
"""Makes a release: Debian package, container image, static program, Helm chart, bill of materials and checksums.

The same commit, Rust toolchain and Debian packages give the same files. Needs Debian with dpkg-dev and ca-certificates, and no root.

The image and the bill of materials are written here, which takes less than pinning a container engine and cargo
plug-ins; a Dockerfile would be a second definition of the image. The static binary uses glibc, because the allocator
and the resolver of musl differ from what is tested."""

import argparse
import concurrent.futures
import dataclasses
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
PACKAGING = ROOT / "packaging"
# The user of the image. The Helm chart has the same number.
UID = 65532
PORTS = (25, 443, 465, 587, 993)


def run(*command, cwd=ROOT, env=None):
    return subprocess.run(command, cwd=cwd, env=env, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


# The time of all files: that of the commit.
EPOCH = int(os.environ.get("SOURCE_DATE_EPOCH") or run("git", "log", "-1", "--format=%ct"))
CREATED = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(EPOCH))


@dataclasses.dataclass(frozen=True)
class Platform:
    """What a release is made for."""

    # Debian's name of the processor.
    architecture: str
    # Rust's name of the processor and the system.
    target: str
    # The program that runs the platform's programs, if this machine cannot.
    emulator: str | None = None

    def run(self, program: pathlib.Path, *words: str) -> str:
        return run(self.emulator, program, *words) if self.emulator else run(program, *words)

    def system_packages(self) -> dict[str, str]:
        """Debian's packages of which the image contains files, with their architectures. The static program contains the two libraries."""
        return {"libc6": self.architecture, "libgcc-s1": self.architecture, "ca-certificates": "all"}


THIS_MACHINE = Platform(run("dpkg", "--print-architecture"), re.search(r"host: (\S+)", run("rustc", "-vV"))[1])
EMULATED_ARM64 = Platform("arm64", "aarch64-unknown-linux-gnu", "qemu-aarch64")
# The field e_machine in the header of an ELF file for arm64.
ELF_MACHINE_ARM64 = 183


def platform_of(program: bytes) -> Platform:
    is_for_arm64 = int.from_bytes(program[18:20], "little") == ELF_MACHINE_ARM64
    if not is_for_arm64 or THIS_MACHINE.architecture == "arm64":
        return THIS_MACHINE

    # The libraries that come with the cross compiler get no security updates, so the image must not contain those.
    installed = run("dpkg-query", "--show", "--showformat=${binary:Package} ${db:Status-Status}\\n").splitlines()
    if not {"libc6:arm64 installed", "libgcc-s1:arm64 installed"} <= set(installed) or not shutil.which(EMULATED_ARM64.emulator):
        raise SystemExit("a program for arm64 needs the packages qemu-user, libc6:arm64 and libgcc-s1:arm64; see docs/development/releasing.md")
    return EMULATED_ARM64


def sha256(content):
    return hashlib.sha256(content).hexdigest()


def tracked_files(parent: pathlib.Path) -> list[pathlib.Path]:
    """Only those that git knows: others may be somebody's private settings."""
    return [ROOT / name for name in run("git", "ls-files", "-z", "--", parent).split("\0") if name]


def build(target_directory, is_static):
    """Compiles the program without the paths and the time of this machine in it."""
    # Builds with different flags would replace each other's files.
    target_directory = pathlib.Path(target_directory) / ("static" if is_static else "dynamic")
    cargo_home = os.environ.get("CARGO_HOME") or pathlib.Path.home() / ".cargo"
    # The last match counts, and the target directory is usually in the source directory.
    paths = [f"{run('rustc', '--print', 'sysroot')}=/rust", f"{cargo_home}=/cargo", f"{ROOT}=/angarium", f"{target_directory}=/target"]
    flags = [f"--remap-path-prefix={path}" for path in paths]
    if is_static:
        flags += ["-Ctarget-feature=+crt-static", f"-Clink-arg={PACKAGING}/static.c", "-Clink-arg=-l:libc.a"]
    environment = os.environ | {
        "CARGO_TARGET_DIR": str(target_directory),
        "CARGO_ENCODED_RUSTFLAGS": "\x1f".join(flags),
        "CFLAGS": " ".join(f"-ffile-prefix-map={path}" for path in paths),
        "SOURCE_DATE_EPOCH": str(EPOCH),
    }
    # With --target the flags do not apply to procedural macros, which cannot be static.
    run("cargo", "build", "--profile", "dist", "--locked", "--bin", "angarium", "--target", THIS_MACHINE.target, env=environment)
    return (target_directory / THIS_MACHINE.target / "dist/angarium").read_bytes()


def build_both(target_directory: str) -> tuple[bytes, bytes]:
    """The dynamic and the static program. At the same time, because a third of each build uses only one core."""
    if run("git", "status", "--porcelain", "--untracked-files=no"):
        raise SystemExit("commit your changes first: the program names the commit from which it was built")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        dynamic = pool.submit(build, target_directory, is_static=False)
        static = pool.submit(build, target_directory, is_static=True)
    return dynamic.result(), static.result()


def libraries(platform, program):
    """The paths of the shared libraries that a program needs, with the loader."""
    if "(NEEDED)" not in run("readelf", "--dynamic", program):
        return []
    # ldd sets the same variable, but takes only programs of this machine.
    listing = [platform.emulator, "-E", "LD_TRACE_LOADED_OBJECTS=1"] if platform.emulator else ["ldd"]
    return re.findall(r"(/\S+) \(0x", run(*listing, program))


def crates(platform, metadata):
    """The crates that the program is made of, without those of tests and build scripts."""
    # cargo metadata also resolves the optional dependencies that only tests enable.
    options = ["--target", platform.target, "--edges", "normal", "--prefix", "none", "--format", "{p}"]
    tree = run("cargo", "tree", "--locked", "--package", "angarium", *options)
    used = {tuple(line.split()[:2]) for line in tree.splitlines()}
    packages = [it for it in metadata["packages"] if (it["name"], "v" + it["version"]) in used]
    return sorted(packages, key=lambda it: (it["name"], it["version"]))


def page_notices():
    """The names, versions and licences of the packages of npm that the pages contain, as their build lists them."""
    with tempfile.TemporaryDirectory() as work:
        for name in ("package.json", "package-lock.json"):
            pathlib.Path(work, name).write_bytes((ROOT / "ui" / name).read_bytes())
        run("npm", "ci", "--omit=dev", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix", work)
        run("node", ROOT / "ui/build.mjs", f"{work}/pages", work)
        return pathlib.Path(work, "pages/licences.txt").read_text()


def bill_of_materials(platform, metadata, packages, notices):
    """In CycloneDX 1.5. The crates of this workspace count as one component."""
    lock = re.findall(r'name = "(.*)"\nversion = "(.*)"\nsource = .*\nchecksum = "(.*)"', (ROOT / "Cargo.lock").read_text())
    checksums = {(name, version): checksum for name, version, checksum in lock}
    references, components, needs = {}, [], {"angarium": set()}
    for package in packages:
        name, version = package["name"], package["version"]
        purl = f"pkg:cargo/{name}@{version.replace('+', '%2B')}"
        references[package["id"]] = purl if package["source"] else "angarium"
        component = {"name": name, "version": version}
        if package["license"]:
            # Old crates write MIT/Apache-2.0.
            component["licenses"] = [{"expression": re.sub(r" */ *", " OR ", package["license"])}]
        if package["source"]:
            hashes = [{"alg": "SHA-256", "content": checksums[name, version]}]
            components.append({"type": "library", "bom-ref": purl, "purl": purl, "hashes": hashes} | component)
        elif name == "angarium":
            program = {"type": "application", "bom-ref": "angarium"} | component
    for node in metadata["resolve"]["nodes"]:
        if node["id"] in references:
            normal = [it["pkg"] for it in node["deps"] if any(kind["kind"] is None for kind in it["dep_kinds"])]
            needs.setdefault(references[node["id"]], set()).update(references[it] for it in normal if it in references)
    for name, version, licence in re.findall(r"(?m)^==== (\S+) (\S+) \((.*)\)$", notices):
        purl = f"pkg:npm/{name.replace('@', '%40')}@{version}"
        component = {"name": name, "version": version, "licenses": [{"expression": licence}]}
        components.append({"type": "library", "bom-ref": purl, "purl": purl} | component)
        needs["angarium"].add(purl)
    for name, architecture in platform.system_packages().items():
        version = run("dpkg-query", "--show", "--showformat=${Version}", f"{name}:{architecture}")
        purl = f"pkg:deb/debian/{name}@{version.replace('+', '%2B')}?arch={architecture}"
        components.append({"type": "library", "bom-ref": purl, "purl": purl, "name": name, "version": version})
        needs["angarium"].add(purl)
    compiler = {"type": "application", "name": "rustc", "version": run("rustc", "--version").split()[1]}
    return json.dumps({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": CREATED, "tools": {"components": [compiler]}, "component": program},
        "components": components,
        "dependencies": [{"ref": ref, "dependsOn": sorted(needs[ref] - {ref})} for ref in sorted(needs)],
    }, indent=1).encode()


def licences(packages):
    """Our licence texts and those of the crates, each text once."""
    users = {path.read_text(): ["angarium"] for path in sorted(ROOT.glob("LICENSE-*"))}
    for package in packages:
        if package["source"]:
            files = sorted(pathlib.Path(package["manifest_path"]).parent.iterdir())
            texts = [it.read_text(errors="replace") for it in files if it.is_file() and re.match("(?i)licen[sc]e|copying|notice", it.name)]
            for text in texts or [f"Licence: {package['license']}\n"]:
                users.setdefault(text, []).append(f"{package['name']} {package['version']}")
    return "\n".join(f"==== {', '.join(names)}\n\n{text}" for text, names in users.items()).encode()


def tar(files, owned=()):
    """An archive of {path: content}, with all parent directories. The directories in `owned` belong to the user of the image."""
    parents = {str(parent) for path in [*files, *owned] for parent in pathlib.PurePath(path).parents} - {"."}
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.USTAR_FORMAT) as writer:
        for path in sorted({*files, *owned, *parents}):
            entry, content = tarfile.TarInfo(path), files.get(path, b"")
            entry.type = tarfile.REGTYPE if path in files else tarfile.DIRTYPE
            entry.mode = 0o755 if entry.isdir() or content.startswith(b"\x7fELF") else 0o644
            entry.size, entry.mtime = len(content), EPOCH
            if path in owned:
                entry.uid, entry.gid, entry.mode = UID, UID, 0o700
            writer.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def compress(content):
    return gzip.compress(content, 6, mtime=0)


def manuals(platform: Platform, program: pathlib.Path, zsh_directory: str) -> dict[str, bytes]:
    """The man page and the completion scripts, by their paths below /usr or /usr/local, where zsh uses different directories."""
    def printed(*words: str) -> bytes:
        return (platform.run(program, *words) + "\n").encode()

    return {
        "share/man/man1/angarium.1.gz": compress(printed("man")),
        "share/bash-completion/completions/angarium": printed("completion", "bash"),
        f"share/zsh/{zsh_directory}/_angarium": printed("completion", "zsh"),
        "share/fish/vendor_completions.d/angarium.fish": printed("completion", "fish"),
    }


def control_fields(version: str) -> dict[str, str]:
    return {
        "version": version.replace("-", "~"),  # sorts 1.0.0-rc.1 before 1.0.0
        "maintainer": os.environ.get("DEBEMAIL") or run("git", "log", "-1", "--format=%an <%ae>"),
    }


def debian_package(platform, program, version, documents, work):
    files = {
        "usr/bin/angarium": program.read_bytes(),
        "usr/lib/sysusers.d/angarium.conf": (PACKAGING / "debian/sysusers.conf").read_bytes(),
        **{f"usr/share/doc/angarium/{name}": content for name, content in documents.items()},
        **{f"usr/{path}": content for path, content in manuals(platform, program, "vendor-completions").items()},
    }
    for unit in tracked_files(ROOT / "docs/systemd"):
        files[f"lib/systemd/system/{unit.name}"] = unit.read_bytes().replace(b"/usr/local/bin/", b"/usr/bin/")
    # dpkg-shlibdeps insists on these files.
    (work / "debian").mkdir()
    (work / "debian/control").touch()
    (work / "DEBIAN").mkdir()
    needed = run("dpkg-shlibdeps", "-O", program, cwd=work, env=os.environ | {"DEB_HOST_ARCH": platform.architecture})
    control = (PACKAGING / "debian/control").read_text().format(
        **control_fields(version),
        architecture=platform.architecture,
        size=sum(map(len, files.values())) // 1024,
        libraries=needed.removeprefix("shlibs:Depends="),
    )
    md5sums = "".join(f"{hashlib.md5(files[path]).hexdigest()}  {path}\n" for path in sorted(files))
    files |= {"DEBIAN/control": control.encode(), "DEBIAN/md5sums": md5sums.encode()}
    files |= {f"DEBIAN/{name}": (PACKAGING / "debian" / name).read_bytes() for name in ("postinst", "prerm", "postrm")}
    return build_package(work / "angarium-root", files, {})


def mta_package(version: str, work: pathlib.Path) -> bytes:
    """Makes Angarium the mail transport agent. Debian allows only one, so the main package cannot be that beside Postfix."""
    control = (PACKAGING / "debian/mta-control").read_text().format(**control_fields(version))
    links = {
        "usr/sbin/sendmail": "../bin/angarium",
        "usr/lib/sendmail": "../bin/angarium",
        "usr/bin/mailq": "angarium",
        "usr/bin/newaliases": "angarium",
        "usr/share/doc/angarium-mta": "angarium",
    }
    return build_package(work / "angarium-mta-root", {"DEBIAN/control": control.encode()}, links)


def build_package(root: pathlib.Path, files: dict[str, bytes], links: dict[str, str]) -> bytes:
    for path in [*files, *links]:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
    for path, content in files.items():
        (root / path).write_bytes(content)
        (root / path).chmod(0o755 if content.startswith((b"\x7fELF", b"#!")) else 0o644)
    for path, target in links.items():
        (root / path).symlink_to(target)

    # dpkg-deb only lowers later times to SOURCE_DATE_EPOCH.
    for entry in [root, *root.rglob("*")]:
        os.utime(entry, (EPOCH, EPOCH), follow_symlinks=False)
    package = root.with_suffix(".deb")
    run("dpkg-deb", "--root-owner-group", "--build", root, package, env=os.environ | {"SOURCE_DATE_EPOCH": str(EPOCH)})
    return package.read_bytes()


def root_certificates() -> bytes:
    """The authorities of Debian's package. The bundle in /etc/ssl/certs would also have those that this machine has added."""
    paths = sorted(path for path in run("dpkg-query", "--listfiles", "ca-certificates").splitlines() if "/mozilla/" in path)
    if not paths:
        raise SystemExit("the package ca-certificates has no certificates")
    return b"".join(pathlib.Path(path).read_bytes().strip() + b"\n" for path in paths)


def image(platform, program, version, documents):
    """An OCI image layout, with the manifest.json that older versions of "docker load" need."""
    files = {path.lstrip("/"): pathlib.Path(path).read_bytes() for path in libraries(platform, program)} | {
        "usr/bin/angarium": program.read_bytes(),
        "etc/passwd": f"root:x:0:0::/:\nangarium:x:{UID}:{UID}::/var/lib/angarium:\n".encode(),
        "etc/group": f"root:x:0:\nangarium:x:{UID}:\n".encode(),
        "etc/nsswitch.conf": b"passwd: files\ngroup: files\nhosts: files dns\n",
        "etc/ssl/certs/ca-certificates.crt": root_certificates(),
        **{f"usr/share/doc/angarium/{name}": content for name, content in documents.items()},
    }
    layer, blobs = tar(files, owned=("etc/angarium", "var/lib/angarium", "var/backups/angarium")), {}

    def blob(kind, content):
        content = content if isinstance(content, bytes) else json.dumps(content).encode()
        blobs[f"blobs/sha256/{sha256(content)}"] = content
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{sha256(content)}", "size": len(content)}

    layers = [blob("layer.v1.tar+gzip", compress(layer))]
    config = blob("config.v1+json", {
        "created": CREATED,
        "architecture": platform.architecture,
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{sha256(layer)}"]},
        "config": {
            "User": f"{UID}:{UID}",
            "Env": ["PATH=/usr/bin"],
            "Entrypoint": ["/usr/bin/angarium"],
            "Cmd": ["serve", "--config", "/etc/angarium/angarium.toml"],
            "ExposedPorts": {f"{port}/tcp": {} for port in PORTS},
            "Labels": {"org.opencontainers.image.title": "angarium", "org.opencontainers.image.version": version},
        },
    })
    layer_path, config_path = blobs
    manifest = blob("manifest.v1+json", {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": layers})
    name = f"localhost/angarium:{version}"
    manifest["annotations"] = {"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name}
    indexes = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "manifests": [manifest]},
        "manifest.json": [{"Config": config_path, "RepoTags": [name], "Layers": [layer_path]}],
    }
    return tar(blobs | {path: json.dumps(index).encode() for path, index in indexes.items()})


def directory(path):
    """The files below a directory, by their paths from its parent."""
    return {str(it.relative_to(path.parent)): it.read_bytes() for it in tracked_files(path)}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=pathlib.Path, help="a new directory for the files")
    parser.add_argument("--program", type=pathlib.Path, help="package this program, which may be for arm64, instead of compiling two")
    options = parser.parse_args()
    os.umask(0o022)
    if options.output.exists():
        raise SystemExit(f"{options.output} exists")
    platform = platform_of(options.program.read_bytes()) if options.program else THIS_MACHINE
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", platform.target))
    packages = crates(platform, metadata)
    system = [pathlib.Path(f"/usr/share/doc/{name}/copyright").read_bytes() for name in platform.system_packages()]
    notices = page_notices()
    documents = {
        "copyright": licences(packages) + b"\n" + notices.encode(),
        "bom.cdx.json": bill_of_materials(platform, metadata, packages, notices),
        "angarium.toml": (ROOT / "config/angarium.toml").read_bytes(),
    }
    with_system = documents | {"copyright.system": b"\n".join(system)}
    dynamic, static = (options.program.read_bytes(), None) if options.program else build_both(metadata["target_directory"])
    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        program = work / "angarium"
        program.write_bytes(dynamic)
        program.chmod(0o755)
        version = platform.run(program, "version").split()[1]
        chart = directory(PACKAGING / "helm/angarium")
        chart["angarium/Chart.yaml"] = re.sub(rb"(?m)^(version|appVersion): .*", rb"\1: " + version.encode(), chart["angarium/Chart.yaml"])
        files = {
            f"angarium_{version}_{platform.architecture}.deb": debian_package(platform, program, version, documents, work),
            f"angarium-mta_{version}_all.deb": mta_package(version, work),
            f"angarium-{version}-{platform.architecture}.oci.tar": image(platform, program, version, with_system),
            f"angarium-{version}-chart.tgz": compress(tar(chart)),
            f"angarium-{version}.cdx.json": documents["bom.cdx.json"],
        }
        if static:
            program.write_bytes(static)
            if libraries(platform, program):
                raise SystemExit("the static program needs shared libraries")
            run(program, "version")
            content = with_system | {"angarium": program.read_bytes(), "sysusers.conf": (PACKAGING / "debian/sysusers.conf").read_bytes()}
            content |= {unit.name: unit.read_bytes() for unit in tracked_files(ROOT / "docs/systemd")}
            content |= manuals(platform, program, "site-functions")
            name = f"angarium-{version}-{platform.architecture}-static"
            files[f"{name}.tar.gz"] = compress(tar({f"{name}/{path}": it for path, it in content.items()}))
    files["SHA256SUMS"] = "".join(f"{sha256(files[name])}  {name}\n" for name in sorted(files)).encode()
    options.output.mkdir(parents=True)
    for name, content in files.items():
        (options.output / name).write_bytes(content)
    print(files["SHA256SUMS"].decode(), end="")


if __name__ == "__main__":
    main()
