/** The caller's variables and package scripts that the lines find. */
export const VARIABLES = {
  PREFIX: '/opt/app',
  OUT: '/srv/out.txt',
  BUILD: 'build',
  CC: 'gcc',
  EMPTY: '',
};
export const SCRIPTS: Readonly<Record<string, string>> = {
  pack: 'tar czf ../x.tgz .',
  clean: 'rimraf dist /var/cache/app',
  copy: 'cp -r dist "$PREFIX/www"',
  build: 'tsc',
};

/**
 * Lines of shell, each with what it does to files after `⇒`: `r` reads, `w` writes, `d` removes,
 * `m` changes the mode, `o` the owner, and `n` names a path outside of the directory to a program
 * that may read or write it. `*` stands for names that a shell or a program finds, `…` for what
 * nobody can know before the line runs. `⏎` is a line break.
 */
export const LINE_TABLE = String.raw`
cat /etc/os-release ⇒ r /etc/os-release
cat a b > c ⇒ r a b; w c
head -n5 /var/log/syslog ⇒ r /var/log/syslog
wc -l src/*.c ⇒ r src/*.c
ls -lo /opt ⇒ r /opt
diff -u /etc/hosts hosts > hosts.diff ⇒ r /etc/hosts hosts; w hosts.diff
sha256sum /usr/bin/env >> sums ⇒ r /usr/bin/env; w sums
sort -o /srv/sorted names ⇒ r names; w /srv/sorted
sort -uo /srv/sorted names ⇒ r names; w /srv/sorted
sort < /etc/passwd | uniq -c ⇒ r /etc/passwd
uniq in /opt/out ⇒ r in; w /opt/out
split -l 100 big /var/tmp/part ⇒ r big; w /var/tmp/part
cut -d / -f 2 list ⇒ r list
grep -r /etc src ⇒ r src
grep -o x /etc/hosts ⇒ r /etc/hosts
grep -A 3 -e /tmp -e /home ../src ⇒ r ../src
grep -f words /usr/share/dict/words ⇒ r words /usr/share/dict/words
rg -g '*.h' size_t /usr/include ⇒ r /usr/include
git grep -n /opt ⇒
timeout 5 grep /tmp src ⇒ r src
sed -n '/etc/p' /etc/fstab ⇒ r /etc/fstab
sed -i s/a/b/ /etc/app.conf ⇒ w /etc/app.conf
sed -i.bak -e s/a/b/ -e /tmp/d /etc/a b ⇒ w /etc/a b
sed -Ei 's/a+/b/' /etc/a ⇒ w /etc/a
sed --in-place=.old 1d /srv/a ⇒ w /srv/a
sed s/a/b/ /etc/a > a ⇒ r /etc/a; w a
awk -F: '{print $1}' /etc/passwd ⇒ r /etc/passwd
awk '{print > "/opt/all"}' a ⇒ r a; n /opt/all
perl -pi -e 's/a/b/' /etc/app.conf ⇒ w /etc/app.conf
jq '.paths["/tmp"]' api.json ⇒ r api.json
yq -i '.a = 1' /etc/app.yml ⇒ w /etc/app.yml
echo /opt/x ../y ⇒
echo 1 > /proc/sys/vm/drop_caches ⇒ w /proc/sys/vm/drop_caches
echo x >> /etc/hosts ⇒ w /etc/hosts
echo x >| /opt/a ⇒ w /opt/a
: > /var/log/app.log ⇒ w /var/log/app.log
> /opt/empty ⇒ w /opt/empty
make &> /var/log/make.log ⇒ w /var/log/make.log
make >& /srv/log ⇒ w /srv/log
make 2>> ../errors ⇒ w ../errors
make -j$(nproc) >/dev/null 2>&1 ⇒
echo up > /dev/tcp/127.0.0.1/80 ⇒
echo failed >&2; echo x > /dev/stderr; echo y > /dev/fd/1 ⇒
exec 3<> /var/lock/a ⇒ w /var/lock/a
{ cd sub; make; } 2>> ../log ⇒ r sub; w ../log
cat > /etc/app.conf <<EOF⏎/opt/x⏎EOF ⇒ w /etc/app.conf
diff <(sort a) <(sort /etc/b) ⇒ r a /etc/b
make | tee >(gzip > /srv/log.gz) ⇒ w /srv/log.gz
date | tee -a /var/log/a b ⇒ w /var/log/a b
make | tee /dev/stderr ⇒
rm -rf /opt/old ⇒ d /opt/old
rm -rf build dist ⇒ d build dist
rm -f -- -x /opt/y ⇒ d -x /opt/y
rm -rf /var/cache/app/* ⇒ d /var/cache/app/*
rm -rf {build,/opt/old} ⇒ d build /opt/old
rm -rf ~/.cache/app ⇒ d ~/.cache/app
rm '~/a' ⇒ d ./~/a
/bin/rm /srv/a ⇒ r /bin/rm; d /srv/a
rmdir /srv/empty ⇒ d /srv/empty
unlink /usr/local/bin/app ⇒ d /usr/local/bin/app
mkdir -p /opt/new/x ⇒ w /opt/new/x
mkdir -m 700 -p a/{b,c} ⇒ w a/b a/c
touch -r /etc/passwd stamp ⇒ r /etc/passwd; w stamp
touch "/opt/my file" ⇒ w /opt/my␣file
truncate -s 0 /var/log/a ⇒ w /var/log/a
cp app /usr/local/bin/ ⇒ r app; w /usr/local/bin/
cp /etc/hosts . ⇒ r /etc/hosts; w .
cp -r a b /srv/www ⇒ r a b; w /srv/www
cp -t /opt/bin a b ⇒ r a b; w /opt/bin
cp -vt out /etc/a /etc/b ⇒ r /etc/a /etc/b; w out
cp --target-directory=/opt a ⇒ r a; w /opt
cp a /opt/b -v ⇒ r a; w /opt/b
cp /etc/a{,.bak} ⇒ r /etc/a /etc/a.bak; w /etc/a /etc/a.bak
cp app "$HOME/bin" ⇒ r app; w ~/bin
mv app /opt/app ⇒ d app; w /opt/app
mv /opt/a . ⇒ d /opt/a; w .
mv -t /srv a b ⇒ d a b; w /srv
ln -sf "$PWD/app" /usr/local/bin/app ⇒ w /usr/local/bin/app
ln -s /opt/data data ⇒ n /opt/data; w data
cd /usr/local/bin && ln -s app2 ⇒ r /usr/local/bin; w /usr/local/bin; n /usr/local/bin/app2
install -m 755 app /usr/local/bin ⇒ r app; w /usr/local/bin
install -Dm644 a.conf /etc/a/a.conf ⇒ r a.conf; w /etc/a/a.conf
install -d /opt/a /opt/b ⇒ w /opt/a /opt/b
install -t /opt/bin a b ⇒ r a b; w /opt/bin
install /usr/bin/env bin/ ⇒ r /usr/bin/env; w bin/
install -g staff app bin/app ⇒ r app; o bin/app
rsync -a --delete dist/ /srv/www/ ⇒ r dist/; w /srv/www/
rsync -a --exclude /tmp /usr/share/doc/ doc ⇒ r /usr/share/doc/; w doc
rsync -a --remove-source-files /var/spool/a/ in ⇒ d /var/spool/a/; w in
rsync -a --chown=www:www src/ out/ ⇒ r src/; o out/
cp --target /opt a ⇒ r a; w /opt
dd if=/dev/zero of=/opt/img bs=1M count=1 ⇒ w /opt/img
dd if=/etc/a of=a ⇒ r /etc/a; w a
dd if=a.img of=/dev/sdb ⇒ r a.img; w /dev/sdb
tar czf /opt/backup.tgz . ⇒ r .; w /opt/backup.tgz
tar -czf a.tgz /etc/app ⇒ r /etc/app; w a.tgz
tar cfz /opt/a.tgz src ⇒ r src; w /opt/a.tgz
tar --create --file=/srv/a.tar src ⇒ r src; w /srv/a.tar
tar -C /etc -cf a.tar hosts ⇒ r /etc/hosts; w a.tar
tar xzf /opt/a.tgz ⇒ r /opt/a.tgz; w .
tar -xf a.tar -C /opt ⇒ r a.tar; w /opt
tar -C /usr/local -xzf go.tgz ⇒ r go.tgz; w /usr/local
tar xf a.tar --directory=/srv ⇒ r a.tar; w /srv
tar tf /opt/a.tar ⇒ r /opt/a.tar
tar cf - src | tar xf - -C /srv ⇒ r src; w /srv
tar czf ~/b-$(date +%F).tgz . ⇒ r .; w ~/b-*.tgz
zip -r /srv/a.zip src ⇒ r src; w /srv/a.zip
unzip -o a.zip -d /opt/app ⇒ r a.zip; w /opt/app
unzip -q /opt/a.zip ⇒ r /opt/a.zip; w .
unzip -l /opt/a.zip ⇒ r /opt/a.zip
gzip -9 /var/log/a ⇒ w /var/log/a
gzip -dc /usr/share/a.gz > a ⇒ r /usr/share/a.gz; w a
zstd a -o /srv/a.zst ⇒ r a; w /srv/a.zst
patch -p1 -d /opt/src < fix.diff ⇒ r fix.diff; w /opt/src
strip /usr/local/bin/app ⇒ w /usr/local/bin/app
curl -fsSLo /usr/local/bin/x https://example.org/x ⇒ w /usr/local/bin/x
curl -d @../x.json https://example.org/a/../b ⇒ r ../x.json
wget -O /opt/a https://example.org/a ⇒ w /opt/a
chmod 700 storage ⇒ m storage
chmod -R go-w /opt/app ⇒ m /opt/app
chmod -x /usr/local/bin/app ⇒ m /usr/local/bin/app
chown -R www:www storage ⇒ o storage
chgrp staff a b ⇒ o a b
chown --reference=a b ⇒ r a; o b
setfacl -Rm u:www:rwx storage ⇒ o storage
find /usr/include -name '*.h' ⇒ r /usr/include
find . -path '/tmp/*' -prune -o -print ⇒ r .
find /var/log -mtime +7 -delete ⇒ d /var/log
find -name '*.o' -delete ⇒ d .
find /opt -name '*.o' -exec rm {} + ⇒ r /opt; d /opt/*
find src -name '*.c' -exec cp {} /srv/ \; ⇒ r src src/*; w /srv/
find . -type f -exec sh -c 'mv "$1" "$1.old"' _ {} \; ⇒ r .; d *; w *.old
find . -fprint /opt/list ⇒ r .; w /opt/list
find . -name '*.o' -print0 | xargs -0 rm -f ⇒ r .; d *
find /srv -type f | sort | xargs chmod 644 ⇒ r /srv; m /srv/*
git ls-files | xargs sed -i s/a/b/ ⇒ w *
grep -rl old src | xargs sed -i s/old/new/ ⇒ r src; w *
ls | xargs -I% cp % /opt/% ⇒ r *; w /opt/*
xargs rm < list ⇒ r list; d …
cat list | xargs rm -rf ⇒ r list; d …
xargs wc -l < list ⇒ r list
echo /opt/a | xargs mkdir ⇒ w /opt/a
parallel gzip ::: a /var/b ⇒ w a /var/b; n /var/b
seq 9 | parallel 'echo > {}.txt' ⇒ w *.txt
cd /opt && rm -rf old ⇒ r /opt; d /opt/old
cd /etc; echo x > motd ⇒ r /etc; w /etc/motd
(cd /srv; cat a); touch b ⇒ r /srv /srv/a; w b
cd sub && make && cd - && touch done ⇒ r sub; w done
pushd /opt; popd; rm a ⇒ r /opt; d a
builtin cd /opt; rm a ⇒ r /opt; d /opt/a
cd; touch a ⇒ r ~; w ~/a
cd "$PREFIX" && touch a ⇒ w /opt/app/a
cd "$(cat dir)" && rm -rf old ⇒ r dir; d …
cd "$(git rev-parse --show-toplevel)" && rm -rf build ⇒ r .; d build
root=$PWD; cd /etc; cp hosts "$root/hosts" ⇒ r . /etc /etc/hosts; w hosts
cd /opt/src && make ⇒ r /opt/src; n /opt/src
rm -rf $PREFIX/x ⇒ d /opt/app/x
make > $OUT ⇒ w /srv/out.txt
rm -rf "$BUILD" ⇒ d build
rm -rf $UNSET/x ⇒ d …
rm -rf $EMPTY/x ⇒ d /x
mkdir -p "@{DIR:-out}" "@{PREFIX:-out}/lib" ⇒ w out /opt/app/lib
d=/opt/x; rm -rf "$d" ⇒ r /opt/x; d /opt/x
d=/opt/x; [ -d b ] && d=b; rm -r $d ⇒ r /opt/x b; d /opt/x b
export D=/srv; touch $D/a ⇒ n /srv; w /srv/a
files="a /opt/b"; rm $files ⇒ d a /opt/b
dirs=(a /opt/b); rm -r "@{dirs[@]}" ⇒ r a /opt/b; d a /opt/b
rm -rf "$(cat dir.txt)" ⇒ r dir.txt; d …
rm -rf "build/$(cat name)" ⇒ r name; d build/…
out=$(make 2>&1); echo "$out" ⇒
rm "$(which app)" ⇒ d /*/*
touch ~bob/a ⇒ w …
make > "$(date +%F).log" ⇒ w *.log
echo > out.$$; echo > $RANDOM ⇒ w out.* *
t=$(mktemp -d); cp a "$t"; cd "$t" && make; rm -rf "$t" ⇒ r a
log=$(mktemp /tmp/build.XXXXXX); make > "$log" ⇒
d=$(mktemp -d "@{TMPDIR:-/tmp}/x.XXXX") && cmake -B "$d" ⇒
mktemp -p /var/spool ⇒ w /var/spool
for f in *.c; do cc -c "$f" -o "@{f%.c}.o"; done ⇒ r *.c; w *.o
for f in src/*.c; do cp $f "out/$(basename $f)"; done ⇒ r src/*.c; w out/*
for d in /opt/a /srv/b; do rm -rf $d; done ⇒ r /opt/a /srv/b; d /opt/a /srv/b
for f in /etc/*.conf; do cp "$f" "@{f##*/}"; done ⇒ r /etc/*.conf; w *
for i in $(seq 3); do echo > $i.txt; done ⇒ r *; w *.txt
for ((i=0; i<3; i++)); do touch $i; done ⇒ w *
find . -name '*.bak' | while read -r f; do rm "$f"; done ⇒ r .; d *
while read f; do rm "$f"; done < list ⇒ r list; d …
while read f; do touch "$f"; done < <(find /opt) ⇒ r /opt; w /opt/*
find /opt | while read f; do rm "$f"; done 3<<< x ⇒ r /opt; d /opt/* x
find . | while read f; do rm "$f"; done <&3 ⇒ r .; d * …
find . | while read f; do rm "$f"; done <> list ⇒ r .; w list; d …
while read f <&3; do rm "$f"; done 3< <(find /opt) ⇒ r /opt; d /opt/* …
[[ -f ~/.rc ]] && make ⇒ r ~/.rc
if [ -d /opt/a ]; then rm -r /opt/a; fi ⇒ r /opt/a; d /opt/a
wipe() { rm -rf "$1"; }; wipe /opt/a ⇒ d * /opt/a
f() { sort "$1" > "$1.out"; }; f a; f "$(cat b)" ⇒ r * a b; w *.out a.out …
f() { f; f; }; f ⇒
go() { cd /opt; }; go; rm old ⇒ r /opt; d /opt/old
rm() { command rm -v "$@"; }; rm /opt/a ⇒ d * /opt/a
rm() { :; }; env rm /opt/a ⇒ d /opt/a
(rm() { :; }); rm /opt/a ⇒ d /opt/a
rm() { :; }; bash -c 'rm /opt/a' ⇒ d /opt/a
f() { rm "$1"; }; export -f f; bash -c 'f /opt/a' ⇒ d * /opt/a
out=b; f() { out=/opt/a; }; f; rm $out ⇒ r b /opt/a; d b /opt/a
sh -c 'shift; rm $1' _ a /opt/b ⇒ n /opt/b; d a /opt/b
bash -c 'rm -rf /opt/old' ⇒ d /opt/old
sh -ec "cd /srv; touch a" ⇒ r /srv; w /srv/a
D=/opt/a bash -c 'rm -r $D' ⇒ n /opt/a; d /opt/a
bash -c 'touch "$1"' _ /etc/a ⇒ n /etc/a; w /etc/a
bash <<EOF⏎mkdir /opt/a⏎EOF ⇒ w /opt/a
eval 'touch /opt/a' ⇒ w /opt/a
sudo nice -n 5 rm /etc/a ⇒ d /etc/a
trap 'rm -f /var/run/a.pid' EXIT; make ⇒ d /var/run/a.pid
npm run pack ⇒ r .; w ../x.tgz
npm run clean ⇒ d dist /var/cache/app
npm run copy ⇒ r dist; w /opt/app/www
npm run build -- --outDir /srv/www ⇒ w /srv/www
gcc -I/usr/include -L /opt/lib x.c -o x ⇒ r /usr/include /opt/lib x.c; w x
$CC -O2 x.c -o/usr/local/bin/x ⇒ r x.c; w /usr/local/bin/x
g++ -isystem /opt/boost -c /usr/src/a.cc -MF /var/a.d ⇒ r /opt/boost /usr/src/a.cc; w /var/a.d
javac -cp /opt/a.jar -d /srv/classes A.java ⇒ r /opt/a.jar A.java; w /srv/classes
make test CC=/usr/bin/clang ⇒ r /usr/bin/clang
make install DESTDIR=/opt/stage ⇒ w /opt/stage
make prefix=~/x ⇒ w ~/x
make -C sub O=../out ⇒ w sub/../out
make -C /opt/src ⇒ n /opt/src
PREFIX=/usr/local make ⇒ w /usr/local
env GOBIN=/usr/local/bin go build ⇒ w /usr/local/bin
go build -o /opt/bin/app ./cmd/app ⇒ w /opt/bin/app
CARGO_TARGET_DIR=/var/target cargo build ⇒ w /var/target
export CARGO_TARGET_DIR=../target; cargo test ⇒ w ../target
cargo build --target-dir /opt/t --target wasm32-wasip1 ⇒ w /opt/t
cargo build --config 'build.target-dir="/opt/t"' ⇒ w /opt/t
gcc a.c -Wl,--gc-sections,-Map=/opt/a.map ⇒ r a.c; w /opt/a.map
mvn dependency:copy-dependencies -DoutputDirectory=/opt/lib ⇒ w /opt/lib
eslint --fix /opt/src ⇒ n /opt/src
./configure --prefix=/opt/app --with-ssl=/usr ⇒ r configure /usr; w /opt/app
cmake -S . -B /var/build ⇒ r .; w /var/build
cmake -Bbuild -DCMAKE_INSTALL_PREFIX:PATH=/opt/x -DZ_DIR=/usr/lib ⇒ r /usr/lib; w build /opt/x
cmake --build /opt/b ⇒ w /opt/b
npx tsc --outDir /srv/js ⇒ w /srv/js
npx esbuild a.ts --outfile=/srv/a.js ⇒ w /srv/a.js
pip install -t /opt/lib -r needs.txt ⇒ r needs.txt; w /opt/lib
pytest -k "/api" --junitxml=/var/r.xml ⇒ w /var/r.xml
pytest --cov-report=html:/srv/cov ⇒ w /srv/cov
java -Djava.io.tmpdir=/tmp -jar a.jar ⇒
$(go env GOPATH)/bin/lint run ⇒
JAVA_HOME=/usr/lib/jvm/17 LD_LIBRARY_PATH=/opt/lib mvn test ⇒ r /usr/lib/jvm/17 /opt/lib
PATH=~/bin:$PATH GOCACHE=/tmp/go TMPDIR=/tmp go test --cache=../x ⇒
bazel test //home/app:all //... ⇒
/opt/tools/gen a ⇒ r /opt/tools/gen
frob /opt/data ⇒ n /opt/data
./tool --out /opt/x ⇒ r tool; w /opt/x
./tool --db=/var/lib/a.db ⇒ r tool; n /var/lib/a.db
python /opt/x.py /etc/foo ⇒ r /opt/x.py; n /etc/foo
python3 -c "open('/opt/a', 'w').write('x')" ⇒ n /opt/a
python3 -c "print(open('/etc/hosts').read())" ⇒ r /etc/hosts
python3 -c "open('/tmp/out.json', 'w'); os.remove(expanduser('~/a'))" ⇒ n /tmp/out.json ~/a
cd sub && node -e "require('../../data.json')" ⇒ r sub sub/../../data.json
python3 -c "print('/'.join(a), 'http://x/y')" ⇒
node -e "require('fs').rmSync('/srv/a')" ⇒ n /srv/a
ffmpeg -i /usr/share/a.wav /srv/a.mp3 ⇒ r /usr/share/a.wav; n /srv/a.mp3
`
  .replaceAll('@{', '${')
  .trim()
  .split('\n')
  .map((row) => {
    const [line = '', expected = ''] = row.split(' ⇒');
    return { line: line.replaceAll('⏎', '\n'), expected: expected.trim() };
  });
