using JobNode.Cli;
using JobNode.Hosting;

ProcessEnvironment.Normalize();
StandardOutput.Install(throwOnError: args is not ["serve", ..]);
return await new CommandLine(NodeHost.RunAsync).RunAsync(args);
