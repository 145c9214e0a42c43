// Says which well-known commands must stay on this machine, which are worth sending, and which are
// too quick for that. Each class is a list of patterns (see CommandPattern). The user's `[classes]`
// in config.toml wins over these lists. The commands of a toolchain stand in `src/toolchains`. Some
// choices are not obvious:
//
// - Installing dependencies (`npm ci`) and filling a local repository (`mvn install`,
//   `go mod download`) are bound, because the result would stay on the other node.
// - `docker ps` and the like are bound, because elsewhere they show another machine's state.
// - Small changes of files (`mkdir`, `rm`, `cp`) are light, so that they stay here.
import { phrasesIn as list } from '../../../util/index.ts';
import { type Commands, of } from '../../../toolchains/forms/commands.ts';
import { fromToolchains } from '../../../toolchains/tables/collect.ts';
import { taskCallsThat, taskToolsThat } from './task-tools.ts';

const ofToolchains = (kind: keyof Commands): string[] =>
  fromToolchains(({ commands }) => commands[kind]);

const taskCallsAmong = (name: 'builds' | 'checks' | 'other'): string[] =>
  taskCallsThat(({ listedAmong }) => listedAmong === name);

/**
 * Servers and watchers. They are bound, and their jobs are live: they run until somebody ends them.
 */
const live = [
  ...list(`vite, vite dev, vite serve, vite preview, vite build --watch, vite build -w, vitepress dev
    vitepress serve, next $, next dev, next start, nuxt dev, nuxt start, nuxt preview, nuxi dev, astro dev
    astro preview, remix dev, remix vite:dev, remix-serve, react-router dev, react-router-serve, gatsby develop
    gatsby serve, ng serve, ng s, ng build --watch, ng test, svelte-kit dev, solid-start dev, qwik dev
    docusaurus start, docusaurus serve, vue-cli-service serve, react-scripts start, react-scripts test, craco start
    eleventy --serve, eleventy --watch, webpack serve, webpack --watch, webpack -w, webpack watch, webpack-dev-server
    rspack serve, rspack dev, rsbuild dev, rollup -w, rollup --watch, esbuild --watch, esbuild --serve
    esbuild --servedir, swc --watch, swc -w, babel --watch, babel -w, parcel, parcel serve, parcel watch
    snowpack dev, tsup --watch, tsdown --watch, tsdown -w, svelte-package -w, nodemon, ts-node-dev, tsnd, pm2 logs, pm2 monit, supervisor
    concurrently --restart-tries, svelte-check --watch, mocha --watch
    mocha -w, ava --watch, ava -w, karma start, cypress open, playwright show-report, playwright codegen, storybook $
    storybook dev, start-storybook, sb dev, stylelint --watch, sass --watch, tailwindcss --watch, tailwindcss -w
    postcss --watch, postcss -w, http-server, serve, live-server, browser-sync, json-server, mockoon-cli, prism mock
    wrangler dev, netlify dev, vercel dev, partykit, turbo dev, turbo watch, nx serve, nx watch, nx dev
    nx run-many --target=serve, flask run, uvicorn, gunicorn, hypercorn, daphne, waitress-serve, fastapi dev
    fastapi run, celery worker, celery beat, celery flower, http.server, jupyter lab, jupyter notebook, jupyter server
    jupyter console, jupyter-lab, jupyter-notebook, ipython $, streamlit run, gradio, panel serve, bokeh serve
    mlflow ui, tensorboard, dagster dev, prefect server, mkdocs serve, sphinx-autobuild
    watchmedo, django-admin runserver, hugo server, hugo serve, jekyll serve, jekyll s, puma
    unicorn, thin, rackup, guard, foreman start, overmind start, overmind s, hivemind, honcho start, goreman start
    sidekiq, air, reflex, gin, watchexec, entr, fswatch, watch, chokidar, bacon
    trunk serve, dx serve, leptos watch, caddy run, caddy file-server, caddy reverse-proxy
    nginx, httpd, apache2, haproxy, traefik, redis-server, postgres
    mysqld, mongod, memcached, minio server, localstack start, prisma studio, drizzle-kit studio, tail -f, tail -F, tail --follow
    tail -fn, less +F, electron, tauri dev, flutter run, flutter attach, just dev, just serve, just watch, just start
    task dev, task serve, task watch, llama-server, vllm, expo start, react-native start
    mill -w, manage.py runserver, rails server, rails s`),
  'sbt ~*',
  ...ofToolchains('live'),
];

/** The goals that are bound with every build tool. */
const BOUND_GOALS = `install*, uninstall*, deploy*, undeploy*, publish*, upload*, *flash, flash-*, flash_*
  program, burn*, erase, fuses, bootloader, monitor, dfu, avrdude, openocd`;

const bound = [
  ...taskToolsThat(({ isBuildTool }) => isBuildTool === true).flatMap((tool) =>
    of(tool, BOUND_GOALS),
  ),
  // version control: every command that is not known to be read-only
  ...list(
    'git, hg, svn, jj, gh, glab, hub, git-lfs, lazygit, tig, pre-commit install, pre-commit uninstall',
  ),
  ...list(
    'prek install*, prek init*, prek uninstall, prek self, prek cache, lefthook install, husky, husky install',
  ),
  // containers, clusters, clouds
  ...list(`docker, docker-compose, podman, podman-compose, nerdctl, buildah, skopeo, lima, limactl, colima, lxc, incus
    kubectl, k, helm, helmfile, kustomize, k9s, kind, k3d, minikube, skaffold, tilt, oc, argocd, flux, eksctl, kubectx
    chainsaw, kuttl, kubectl-kuttl, istioctl, ctlptl
    terraform, tofu, terragrunt, pulumi, packer, vagrant, ansible, ansible-playbook, nomad, consul, vault, chef, puppet
    aws, gcloud, gsutil, az, doctl, heroku, fly, flyctl, vercel, netlify, wrangler, firebase, railway, render, sam, cdk
    serverless, sls, eas, fastlane, supabase, surge, gh-pages, amplify, copilot, eb, ngrok, cloudflared, tailscale`),
  // other machines and accounts
  ...list(`ssh, scp, sftp, mosh, ssh-add, ssh-keygen, ssh-copy-id, telnet, nc, ncat, socat, ftp, lftp, rclone
    sudo, doas, su, pkexec, runuser, chroot, gpg, pass, security, keychain, op, passwd, meshwork, mw`),
  // this machine itself
  ...list(`systemctl, service, launchctl, journalctl, dmesg, loginctl, initctl, rc-service, crontab, at, batch, atrm
    kill, pkill, killall, renice, reboot, shutdown, halt, poweroff, mount, umount, losetup, mkfs, fdisk, parted, swapon
    iptables, nft, ufw, firewall-cmd, ip, ifconfig, route, nmcli, networksetup, sysctl, modprobe, insmod, rmmod
    useradd, userdel, usermod, groupadd, adduser, deluser, chsh, visudo, update-alternatives, ldconfig, hostnamectl
    timedatectl, localectl, defaults, scutil, pmset, diskutil, hdiutil, tmutil, xcode-select, softwareupdate
    open, xdg-open, pbcopy, pbpaste, xclip, xsel, wl-copy, wl-paste, osascript, notify-send, say, screencapture
    code, cursor, subl, idea, vim, vi, nvim, nano, emacs, emacsclient, micro, tmux, screen, zellij, byobu, script
    claude, codex, gemini, aider, adb, fastboot, xcrun simctl, simctl, lsusb`),
  // devices that are plugged into this machine
  ...list(`dfu-util, dfu-programmer, avrdude, avarice, pymcuprog, bossac, stm32flash, st-flash, st-info, st-util, STM32_Programmer_CLI
    esptool, esptool.py, espefuse, espefuse.py, espflash, espmonitor, openocd, pyocd, probe-rs, probe-run, JLinkExe
    JLinkGDBServer, nrfjprog, nrfutil, picotool, teensy_loader_cli, mspdebug, lpc21isp, flashrom, iceprog, openFPGALoader
    minipro, mpremote, ampy, rshell, minicom, picocom, tio, cu, heimdall, scrcpy, ios-deploy, ideviceinstaller, uuu
    rkdeveloptool, sunxi-fel, bmaptool, tinygo flash, tinygo monitor, tinygo gdb, qmk flash, particle flash, mbed flash
    pio device, pio debug, pio remote, pio test, pio pkg, pio upgrade, flutter install`),
  ...of(
    'arduino-cli',
    'upload, monitor, debug, board, burn-bootloader, core, lib, compile -u, compile --upload',
  ),
  ...of('west', 'debug, debugserver, attach, rtt, espressif, twister --device-testing'),
  ...of('idf.py', 'erase*, gdb*, dfu-list, efuse*, read*, coredump*'),
  ...of('esphome', 'run, upload, logs'),
  // packages into the system, tool chains, a project's dependencies
  ...list(`apt, apt-get, aptitude, dpkg, dpkg-reconfigure, add-apt-repository, dnf, yum, rpm, zypper, pacman, yay, paru
    apk, emerge, brew, port, mas, snap, flatpak, nix-env, nix profile, nixos-rebuild, home-manager, choco, winget, scoop
    installer, pkg, conda, mamba, micromamba, nvm, fnm, n, volta, asdf, mise, rtx, sdk, pyenv, rbenv
    nodenv, goenv, jenv, tfenv, ghcup, opam, cpan, cpanm, luarocks, easy_install, pip-sync, carthage`),
  ...of(
    'rye',
    'install, sync, add, remove, uninstall, publish, fetch, pin, self, tools, toolchain',
  ),
  ...of('pixi', 'install, add, remove, update, upgrade, global, self-update, shell, upload'),
  ...of('devbox', 'install, add, rm, update, global, services, shell'),
  ...list(
    'devenv up, devenv shell $, guix install, guix pull, guix system, guix home, flox install',
  ),
  ...list('ni, nci, nup, nun, sherif --fix, sherif -f'),
  ...list(
    'flutter pub, dart pub, stack install, stack setup, stack upgrade, cabal install, cabal update',
  ),
  ...list(
    'conan install, vcpkg install, nimble install, shards install, elm install, spago install, rush install',
  ),
  ...list('setup.py, stow, update-initramfs'),
  ...of('sbt', 'release*, sonatype*, ci-release, docker*, run, runMain, bgRun*, reStart'),
  ...list('mill run*, lein install, lein deploy, lein repl'),
  // publish and deploy
  ...list(`twine upload, flit publish, goreleaser, vsce publish, ovsx publish, changeset publish
    changeset version, semantic-release, release-it, np, lerna publish, lerna version, nx release, standard-version
    cap, capistrano, mina, deploy, jreleaser
    hugo deploy, mkdocs gh-deploy, ng deploy, truffle migrate, forge create, anchor deploy, ko, dagger`),
  ...ofToolchains('bound'),
  ...live,
  // the other commands of programs that also serve or watch
  ...list(`next, pm2, forever, storybook, flask, fastapi, celery, jupyter, ipython, streamlit, foreman, overmind, honcho
    goreman, watchman, caddy, minio, localstack, nginx -t, nginx -s, karma start --single-run`),
  // databases, and tools that steer servers or act on them
  ...list(`vite optimize, expo, react-native, cypress install, puppeteer, playwright install, eslint_d, prettierd
    msw, turbo login, airflow, rails, spring, symfony, inotifywait, apachectl, redis-cli, pg_ctl, initdb, createdb
    dropdb, pg_dump, pg_restore, psql, mysql, mysqldump, mysqladmin, mongosh, mongo, mongodump, cqlsh, clickhouse
    rabbitmqctl, kafka-topics, etcdctl, mc, prisma migrate, prisma db, drizzle-kit push, knex migrate:latest
    sequelize db:migrate, typeorm migration:run, alembic upgrade, alembic downgrade, flyway, liquibase, dbmate, goose
    sqlx database, sqlx migrate, diesel, rake db:create, rake db:drop, rake db:setup
    rake db:reset, wasm-pack publish, ollama`),
  ...of('manage.py', 'migrate, createsuperuser, shell, dbshell, flush, loaddata, collectstatic'),
  ...of('rails', 'test:system, test:all, test:db, test:prepare'),
];

/** With formatters and type checkers. */
const linters = [
  ...ofToolchains('linters'),
  ...list(`eslint, oxlint, oxfmt, biome, biome check, biome ci, biome lint, biome format, prettier, standard, xo, rome
    stylelint, tslint, markdownlint, markdownlint-cli2, cspell, alex, textlint, vale, commitlint, dprint, ruff, mypy, pyright
    basedpyright, pyre, pytype, ty, black, isort, flake8, pylint, pyflakes, pycodestyle, pydocstyle, bandit, vulture, autopep8
    yapf, pyupgrade, autoflake, radon, refurb, pre-commit, pre-commit run, staticcheck, goimports
    gofumpt, revive, gosec, govulncheck, errcheck, cppcheck, cpplint, iwyu
    scan-build, infer, checkstyle, pmd, spotbugs, ktlint, detekt, google-java-format, scalafmt, scalafix, standardrb
    reek, brakeman, sorbet, srb, steep, phpstan, psalm, php-cs-fixer, phpcs, phpcbf, phpmd, rector, pint, swiftlint
    swiftformat, shellcheck, shfmt, hadolint, yamllint, ansible-lint, tflint, checkov, tfsec, trivy, semgrep, codeql, sonar
    sonar-scanner, snyk test, gitleaks, trufflehog, actionlint, sqlfluff, luacheck, stylua, selene, hlint, ormolu, fourmolu
    credo, dialyzer, elm-format, elm-test, buildifier, taplo, lint-staged, prek, lefthook run, cloc, tokei, scc
    sherif, syncpack lint, manypkg check, depcheck, secretlint, ls-lint, prisma validate, prisma format
    pyrefly, deptry, lint-imports, codespell, djlint, golines, gci, ecs check, parallel-lint, twig-cs-fixer, deptrac
    manage.py check, console lint:*`),
];

/** Heavy commands that are run for their pass or fail result, not for the files that they make. */
const checks = [
  ...taskCallsAmong('checks'),
  ...ofToolchains('checks'),
  // tests
  ...list(`mocha, ava, tap, tape, jasmine, c8, nyc, uvu, bats, shellspec, shunit2, qunit, nose, nosetests, nose2
    doctest, behave, robot, stestr, trial, hypothesis, mutmut, ward, rspec, minitest, cucumber, phpunit, pest
    paratest, infection, behat, codecept, gotestsum, ginkgo, newman
    busted, prove, valgrind, meson test, knip, publint, attw, size-limit
    dependency-cruiser, depcruise, madge, stryker, kcov, tsd, tstyche, type-coverage, es-check, gotestfmt, tparse
    go-junit-report, phpspec`),
  ...linters,
];

const compileSteps = [
  ...ofToolchains('compileSteps'),
  ...list('nasm, yasm, icc, icx, nvcc, hipcc, emcc, em++, gfortran'),
];
const fileSteps = list(`tar, zip, unzip, gzip, gunzip, pigz, unpigz, bzip2
  bunzip2, pbzip2, lbzip2, xz, unxz, pixz, zstd, unzstd, lz4, lzma, brotli, cpio, rsync, dd, split, shred`);

/**
 * Heavy programs that scripts such as `./configure` call hundreds of times, or within one pipe.
 * They get no shim.
 */
export const smallSteps: readonly string[] = [...compileSteps, ...fileSteps];

const builds = [
  ...compileSteps,
  ...taskCallsAmong('builds'),
  ...ofToolchains('builds'),
  // builds
  ...list(`please, tup, premake, qmake, autoconf, automake, autoreconf, gn, colcon, catkin_make
    lein test, lein compile, lein uberjar, kotlinc, scalac, scala-cli
    nix build, nix-build, nix flake check, nix fmt, devenv test, please build, redo`),
  ...of('stack', 'build, test, bench, haddock'),
  ...of('cabal', 'build, test, bench, haddock, v2-build, v2-test'),
  ...of('dune', 'build, test, runtest, fmt'),
  ...of('flutter', 'build, test, analyze'),
  ...of('dart', 'compile, test, analyze, format'),
  ...of('rebar3', 'compile, ct, eunit, dialyzer'),
  ...list('flit build, rye build, rye test, rye lint'),
  ...list('manage.py test, rails test, rails test:*, rails spec, rails assets:precompile'),
  'rake assets:precompile',
  ...list(
    'wasm-pack build, wasm-pack test, wasm-opt, trunk build, tauri build, electron-builder, dx build',
  ),
  ...list(
    'pio run, pio ci, pio check, idf.py build, idf.py all, idf.py app, west build, arduino-cli compile',
  ),
  // compilers
  ...list(`kotlinc-native, groovyc, ghc, ocamlc, ocamlopt, ocamlfind, fpc, gnatmake
    dmd, ldc2, nim, crystal build, crystal spec, v, odin build, vala, valac, mcs, csc, fsc, tsc-alias, elm make
    purs, spago build, erlc, solc, forge build, forge test, hardhat compile, hardhat test, anchor build, protoc
    buf build, buf generate, buf lint, flatc, thrift, swig, cython, cythonize, nuitka, pyinstaller, mypyc, numba, f2py
    latex, pdflatex, xelatex, lualatex, latexmk, tectonic, typst compile, pandoc, sphinx-build, doxygen, typedoc
    jsdoc, mdbook build, mkdocs build, hugo, jekyll build, asciidoctor, quarto render, context, dot`),
  // bundlers
  ...list(`webpack, rollup, esbuild, swc, babel, parcel build, vite build, vite build --ssr, next build, next lint
    next export, nuxt build, nuxt generate, nuxi build, nuxi typecheck, astro build, astro check, remix build
    remix vite:build, react-router build, react-router typegen, gatsby build, ng build, ng lint, ng test --watch=false
    svelte-check, svelte-kit sync, vitepress build, docusaurus build, vue-cli-service build, vue-cli-service lint
    react-scripts build, react-scripts test --watchAll=false, jupyter nbconvert, craco build, eleventy, tsup, tsdown, unbuild, microbundle, ncc, pkgroll, rspack, rspack build
    rsbuild build, rolldown, storybook build, build-storybook, sass, lessc, postcss, tailwindcss, uglifyjs, terser
    cssnano, svgo, imagemin, workbox, snowpack build, expo export, metro build, wrangler types, api-extractor, ng-packagr
    svelte-package, bunchee, tshy, mkdist, rslib build, nuxt-module-build build, downlevel-dts, dts-bundle-generator`),
  // generators that read and write the project's sources
  ...list(`lingui extract, lingui compile, formatjs extract, formatjs compile, next typegen, nuxt prepare, nuxi prepare
    tsr generate, relay-compiler`),
  // several packages at once
  ...list('rush build, rush rebuild, rush test, moon check, moon ci'),
  ...list('meson compile, meson setup, gcovr, lcov, genhtml'),
];

const heavy = [
  ...builds,
  ...checks,
  ...fileSteps,
  // benchmarks and measurements
  ...ofToolchains('benchmarks'),
  ...list('locust, asv, k6, artillery, autocannon, wrk, ab, hey, hyperfine, criterion, perf'),
  // bulk file work
  ...list(`7z, 7za, 7zz, 7zr, rar, unrar, mksquashfs, unsquashfs, genisoimage, mkisofs, xorriso, ffmpeg
    HandBrakeCLI, x264, x265, SvtAv1EncApp, sox, lame, flac, opusenc, magick, convert, mogrify, montage, gm, vips, cwebp
    optipng, pngquant, zopflipng, jpegoptim, oxipng, gs, qpdf, inkscape, rsvg-convert, blender, povray, exiftool, tesseract
    fdupes, jdupes, hashdeep, whisper, yt-dlp --postprocessor-args, john, hashcat, openssl speed
    stress, stress-ng, sysbench, parallel, bsdiff, xdelta3, samtools, bwa, blastn, blastp, minimap2, gromacs, gmx`),
];

const light = [
  ...ofToolchains('light'),
  ...list(`ls, ll, la, dir, cat, bat, tac, head, tail, less, more, nl, wc, echo, printf, pwd, true, false, :, test, [, [[, ((
    cd, pushd, popd, dirs, export, unset, set, shift, read, readarray, mapfile, exit, return, local, declare, typeset
    readonly, let, alias, unalias, hash, type, ulimit, umask, wait, jobs, fg, bg, disown, trap, getopts, shopt, break
    continue, times, enable, compgen, complete, compopt, bind, logout, suspend, history, caller, fc, getconf, help, builtin
    which, where, whereis, whatis, man, info, tldr, command, env, printenv, locale, date, cal, uptime, uname, arch, hostname
    whoami, id, groups, who, w, users, logname, tty, stty, clear, reset, tput, nproc, lscpu, lsblk, free, df, du, vmstat
    ps, pgrep, pidof, top, htop, lsof, netstat, ss, sw_vers, system_profiler, getent, last, sleep, yes, seq, shuf, factor
    grep, egrep, fgrep, rg, ag, ack, ugrep, find, fd, fdfind, locate, tree, exa, eza, lsd, stat, file, readlink, realpath
    basename, dirname, mktemp, touch, mkdir, rmdir, rm, unlink, mv, cp, ln, install, chmod, chown, chgrp, truncate, sync
    rimraf, del-cli, premove, mkdirp, copyfiles, cpy, cpy-cli, ncp
    sed, awk, perl -pe, cut, tr, sort, uniq, comm, join, paste, column, fold, fmt, expand, unexpand, rev, tee, sponge, xargs
    diff, diff3, sdiff, cmp, patch, delta, difft, colordiff, jq, yq, xq, gron, fx, dasel, mlr, xmllint, csvcut, csvlook
    md5sum, md5, sha1sum, sha256sum, sha512sum, shasum, cksum, b2sum, b3sum, sum, base64, base32, xxd, hexdump, od, hd
    strings, nm, objdump, readelf, size, ldd, otool, lipo, addr2line, c++filt, iconv, dos2unix, unix2dos, bc, dc, expr
    numfmt, uuidgen, jot, time, nice, ionice, nohup, timeout, stdbuf, setsid, exec, eval, fzf, sk, gum, figlet, cowsay, toe
    dig, nslookup, host, ping, traceroute, ffprobe, identify, mediainfo, zcat, zless, zgrep, bzcat, xzcat, zstdcat, unzip -l
    unzip -Z, zipinfo, tar -t, tar -tf, tar -tvf, tar -tzf, tar -tzvf, tar t, tar tf, tar tvf, tar tzf, tar tzvf, tar --list
    perl -v`),
  ...of(
    'git',
    `status, log, diff, show, blame, annotate, grep, rev-parse, rev-list, describe, ls-files
    ls-tree, cat-file, shortlog, reflog, name-rev, merge-base, for-each-ref, show-ref
    show-branch, check-ignore, check-attr, count-objects, var, version, help, whatchanged
    diff-tree, diff-index, diff-files, range-diff, cherry, branch $, branch --list, branch -l
    branch --show-current, branch --contains, branch --merged, branch --no-merged, tag $, tag -l
    tag --list, tag --contains, tag --points-at, remote $, remote -v, remote get-url, stash list
    stash show, config --get, config --get-all, config --list, config -l, config get
    config list, worktree list, submodule status, notes show, notes list, symbolic-ref --short
    $, --version, verify-commit, verify-tag, column, get-tar-commit-id, bisect log, bisect view
    hash-object`,
  ),
  ...of('hg', 'status, log, diff, annotate, branch, id, summary'),
  ...list(`conda list, terraform version, nvm ls, nvm current, pyenv versions, pyenv version, asdf list
    asdf current, mise ls, just --list, just -l, just --summary, eslint --print-config`),
];

/** Exceptions from shorter patterns of the lists above. What they will run is unknown. */
const other = [
  ...taskCallsAmong('other'),
  ...ofToolchains('other'),
  ...list(`osascript -e, conda run, mamba run, micromamba run, mise exec, mise x
    asdf exec, pyenv exec, rbenv exec, nodenv exec, nvm exec, fnm exec, volta run, op run
    jupyter nbconvert --execute, prisma generate, prek auto-update, prek autoupdate, prek clean, prek gc
    pre-commit autoupdate, pre-commit install-hooks, pre-commit init-templatedir, pre-commit clean, pre-commit gc`),
];

export const defaultClassPatterns = { bound, heavy, other, light } as const;

const asText = (patterns: readonly string[]): string => `\n${patterns.join('\n')}\n`;

/**
 * The patterns as one text per class, one pattern per line, so that those of a tool are found by a
 * text search.
 */
export const defaultClassTexts: Readonly<
  Record<keyof typeof defaultClassPatterns | 'live' | 'checks' | 'linters' | 'builds', string>
> = {
  checks: asText(checks),
  linters: asText(linters),
  builds: asText(builds),
  live: asText(live),
  bound: asText(bound),
  heavy: asText(heavy),
  other: asText(other),
  light: asText(light),
};
