# shellcheck shell=sh
# The beginning of the script that runs on a cluster's machine, and that ends by `exec` of the command.
mw_folder=@folder@
cd @cwd@ 2>/dev/null && command -p mkdir "$mw_folder/@begun@" 2>/dev/null || exit 125
# A loop beside the command sends it the signals for which files appear in the launch's folder. `srun` can't pass them
# on: it answers SIGTERM by killing the command. The glob lists the folder, which refreshes the cache of NFS. The loop
# is forked twice, so that a `wait` of the command does not wait for it.
(@ignoreSignals@
(PATH=/usr/bin:/bin:$PATH
while kill -0 $$; do
  sleep 0.3
  for mw_file in "$mw_folder"/@signalPrefix@*; do
    if [ -e "$mw_file" ] && rm "$mw_file"; then kill -s "${mw_file##*.SIG}" -- -$$ || kill -s "${mw_file##*.SIG}" $$; fi
  done
done) & ) </dev/null >/dev/null 2>&1
