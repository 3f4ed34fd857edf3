using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.DataProtection.Repositories;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Identity;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

internal sealed class TestUser : RaftKvUser
{
    public static readonly JsonTypeInfo<TestUser> Json = JsonSerializerOptions.Web.GetTypeInfo<TestUser>();

    /// <summary>All instances share the keys for tokens.</summary>
    private static readonly EphemeralDataProtectionProvider Protection = new();

    public string? Badge { get; set; }

    public static TestUser Named(string name, string? email = null) => new() { Id = name, UserName = name, Email = email };

    /// <summary>Adds Identity with roles and a quick hash. The stores are left to the caller.</summary>
    public static IdentityBuilder AddIdentity(IServiceCollection services, bool requiresUniqueEmail = false) => services
        .AddSingleton<IDataProtectionProvider>(Protection).AddAuthorization().Configure<PasswordHasherOptions>(o => o.IterationCount = 1)
        .Configure<KeyManagementOptions>(o => o.XmlRepository = new MemoryKeys())
        .AddIdentityApiEndpoints<TestUser>(o => o.User.RequireUniqueEmail = requiresUniqueEmail).AddRoles<RaftKvRole>();

    /// <summary>Returns the codes of the errors; an empty text for a success.</summary>
    public static async Task<string> ErrorsOf(Task<IdentityResult> change) => string.Join(' ', (await change).Errors.Select(error => error.Code));

    public static async Task Succeeds(Task<IdentityResult> change) => Assert.Equal("", await ErrorsOf(change));

    /// <summary>Data Protection creates a key at each start, by default in the home directory.</summary>
    private sealed class MemoryKeys : IXmlRepository
    {
        private readonly List<XElement> _keys = [];

        public IReadOnlyCollection<XElement> GetAllElements() => [.. _keys];

        public void StoreElement(XElement element, string friendlyName) => _keys.Add(element);
    }
}
