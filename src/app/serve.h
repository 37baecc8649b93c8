/* `nixie serve` and `nixie log`: the commands that open a data directory. Each takes the whole
 * argument list and returns an exit status. */
#pragma once

int serve_main(int argc, char **argv);
int init_main(int argc, char **argv); /* init/init.c */
int log_main(int argc, char **argv);
int cluster_init_main(int argc, char **argv);  /* cluster_init.c; argv[0] is the command */
int cluster_leave_main(int argc, char **argv); /* cluster_leave.c; argv[0] is the command */
int restore_main(int argc, char **argv);       /* restore.c; argv[0] is the command */
