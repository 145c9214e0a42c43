/**
 * The files in the folder of a launch: the script that becomes the command, and srun's own
 * messages.
 */
export const LAUNCH_FILES = { script: 'job.sh', said: 'said' } as const;

/**
 * The MESHWORK_HOME of a command on a cluster: a folder that can't exist. The command's machine
 * can't reach the daemon's socket, and must not start a second daemon in the real home on the
 * shared disk.
 */
export const NO_HOME = '/dev/null/meshwork-cannot-be-called-inside-a-job-on-a-cluster';
